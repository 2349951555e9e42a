import { expect, it } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { http } from '../../support/http.ts';
import { describeTargets } from '../../support/target.ts';

const port = await freePort();

describeTargets(
  'the --listen-metrics-urls listener',
  (target) => {
    const get = (path: string): Promise<{ status: number; body: string }> => http(`http://127.0.0.1:${port}${path}`);

    it('serves /health, /livez, /readyz and /metrics', async () => {
      expect(await get('/health?serializable=true')).toMatchObject({
        status: 200,
        body: '{"health":"true","reason":""}',
      });
      expect(await get('/livez')).toMatchObject({ status: 200, body: 'ok\n' });
      expect(await get('/readyz')).toMatchObject({ status: 200, body: 'ok\n' });
      expect((await get('/metrics')).body).toMatch(/^etcd_server_has_leader 1$/m);
    });

    it('returns 404 for /version, while the client port still serves /health', async () => {
      expect((await get('/version')).status).toBe(404);
      expect((await http(`${target().server.clientUrl}/health`)).status).toBe(200);
    });
  },
  { flags: [`--listen-metrics-urls=http://127.0.0.1:${port}`] },
);
