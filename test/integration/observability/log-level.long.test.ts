/** The log level of a running server, read and changed at /log/level. */
import { afterEach, describe, expect, it } from 'vitest';
import { AuthClient } from '../../support/auth-client.ts';
import { http } from '../../support/http.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';

const DEBUG = '{"level":"debug"}';

describe('/log/level', () => {
  let server: ServerProcess;
  afterEach(() => server.stop());

  const ask = async (method: string, body?: string, headers: Record<string, string> = {}) => {
    const response = await http(`http://${server.endpoint}/log/level`, { method, headers, ...(body && { body }) });
    return [response.status, JSON.parse(response.body)] as [number, unknown];
  };

  it('is forbidden while authentication is disabled, unless --open-log-level is set', async () => {
    server = await startQuorate();
    const refused = [403, { error: expect.stringContaining('--open-log-level') as unknown }];
    expect(await ask('GET')).toEqual(refused);
    expect(await ask('PUT', DEBUG)).toEqual(refused);
  });

  it("accepts the same requests as zap's level handler, and logs each change", async () => {
    server = await startQuorate({ flags: ['--open-log-level'] });
    expect(await ask('GET')).toEqual([200, { level: 'info' }]);
    expect(await ask('PUT', DEBUG)).toEqual([200, { level: 'debug' }]);
    expect(await ask('PUT', '{"Level":"WARN"}')).toEqual([200, { level: 'warn' }]);
    expect(await ask('PUT', 'level=error')).toEqual([200, { level: 'error' }]);
    expect(await ask('PUT', '{"level":"loud"}')).toEqual([400, { error: 'unrecognized level: "loud"' }]);
    for (const body of ['', '{', '{"level":1}', '[]', 'x'.repeat(100_000)]) {
      expect(await ask('PUT', body)).toEqual([400, { error: 'must specify logging level' }]);
    }
    expect((await ask('POST', DEBUG))[0]).toBe(405);
    expect(await ask('GET')).toEqual([200, { level: 'error' }]);
    // The log line may be written after the response.
    const changes = (): string[] => server.logTail().match(/(?<="msg":"changed the log level",).*(?=\})/g) ?? [];
    await expect
      .poll(changes)
      .toEqual(['"from":"info","to":"debug"', '"from":"debug","to":"warn"', '"from":"warn","to":"error"']);
  });

  it('requires root while authentication is enabled', async () => {
    server = await startQuorate({ flags: ['--open-log-level'] });
    using client = new RawClient(server.endpoint);
    const auth = new AuthClient(client);
    await auth.addUser('root', 'r');
    await auth.call('UserGrantRole', { user: 'root', role: 'root' });
    await auth.addUser('ann', 'a');
    await auth.call('AuthEnable');
    const token = async (name: string) =>
      (await auth.call<{ token: string }>('Authenticate', { name, password: name[0] })).token;
    expect(await ask('PUT', DEBUG)).toEqual([403, { error: 'etcdserver: user name is empty' }]);
    expect(await ask('PUT', DEBUG, { Authorization: 'no.1' })).toEqual([
      403,
      { error: 'etcdserver: invalid auth token' },
    ]);
    expect(await ask('PUT', DEBUG, { Authorization: await token('ann') })).toEqual([
      403,
      { error: 'etcdserver: permission denied' },
    ]);
    expect(await ask('PUT', DEBUG, { Authorization: await token('root') })).toEqual([200, { level: 'debug' }]);
    expect(await ask('GET', undefined, { Authorization: `Bearer ${await token('root')}` })).toEqual([
      200,
      { level: 'debug' },
    ]);
  });
});
