import { expect, onTestFinished, test } from 'vitest';
import { H2Transport } from '#adapters/rpc/h2/h2-transport.ts';
import { startEchoServer } from './echo-server.ts';
import { data, frame, FrameClient, headers, T } from './frame-client.ts';

test("a client's GOAWAY is logged only if it has an error code", async () => {
  const server = await startEchoServer((options) => new H2Transport(options));
  onTestFinished(() => server.stop(10));
  const client = await FrameClient.connect(server.port);
  onTestFinished(() => void client.socket.destroy());
  const goaway = (code: number) => frame(T.Goaway, 0, 0, [0, 0, 0, 0, 0, 0, 0, code]);
  client.send(goaway(0), goaway(2), headers(1), data(1));
  await client.end(1);
  const lines = server.logged.filter(({ message }) => message === 'a client reported an HTTP/2 connection error');
  expect(lines).toMatchObject([{ fields: { code: 2 } }]);
});
