import { expect, it, onTestFinished } from 'vitest';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';

it("an oversized request is counted in the metrics and logged with the client's address", async () => {
  const server = await startQuorate({ flags: ['--max-request-bytes=1000'] });
  const client = new RawClient(server.endpoint);
  onTestFinished(async () => {
    client.close();
    await server.stop();
  });
  // The first exceeds the limit of the handler, and the second that of the transport.
  await expect(client.put({ key: 'k', value: Buffer.alloc(2000) })).rejects.toThrow('request is too large');
  await expect(client.put({ key: 'k', value: Buffer.alloc(600_000) })).rejects.toThrow('larger than max');
  const metrics = await (await fetch(`${server.clientUrl}/metrics`)).text();
  expect(metrics).toContain('quorate_client_refusals_total{limit="request-size"} 2\n');
  await expect.poll(() => server.logTail(20)).toMatch(/"limit":"request-size","remote":"127\.0\.0\.1:\d+"/);
});
