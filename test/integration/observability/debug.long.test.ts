/** Compares /debug/vars with etcd's, and tests Node's profiles below /debug/pprof/. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { http } from '../../support/http.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { describeTargets } from '../../support/target.ts';

describeTargets('/debug', (target) => {
  const get = (path: string, method = 'GET') => http(`http://${target().server.endpoint}${path}`, { method });

  it('/debug/vars reports the command line, memory, file descriptors and Raft status', async () => {
    const { status, headers, body } = await get('/debug/vars');
    expect([status, headers['content-type']]).toEqual([200, 'application/json; charset=utf-8']);
    expect(body).toMatch(/^\{\n"cmdline": \[/);
    const vars = JSON.parse(body) as Record<string, unknown>;
    expect(Object.keys(vars)).toEqual(['cmdline', 'file_descriptor_limit', 'memstats', 'raft.status']);
    expect(vars['cmdline']).toContain('--name=n1');
    expect(vars['file_descriptor_limit']).toBeGreaterThan(100);
    const memory = vars['memstats'] as Record<string, number>;
    for (const name of ['Alloc', 'Sys', 'HeapAlloc', 'HeapSys', 'HeapIdle', 'HeapInuse']) {
      expect([name, (memory[name] ?? 0) > 100_000]).toEqual([name, true]);
    }
    const id = target().memberId.toString(16);
    const term = expect.any(Number) as unknown;
    expect(vars['raft.status']).toEqual({
      id,
      term,
      vote: id,
      commit: term,
      lead: id,
      raftState: 'StateLeader',
      applied: term,
      progress: { [id]: { match: term, next: term, state: 'StateReplicate' } },
      leadtransferee: '0',
    });
  });

  it('/debug/vars returns 405 for POST, and profile paths return 404 without --enable-pprof', async () => {
    expect((await get('/debug/vars', 'POST')).status).toBe(405);
    const paths = ['/debug/pprof/', '/debug/pprof/profile?seconds=1', '/debug/pprof/heap', '/debug/requests'];
    for (const path of [...paths, '/config/local/log']) expect([path, (await get(path)).status]).toEqual([path, 404]);
  });
});

interface CpuProfile {
  readonly nodes: { readonly callFrame: { readonly functionName: string } }[];
  readonly samples: number[];
  readonly startTime: number;
  readonly endTime: number;
}

describe('/debug/pprof', () => {
  let server: ServerProcess;
  const get = (path: string) => http(`http://${server.endpoint}/debug/pprof${path}`);

  beforeAll(async () => {
    server = await startQuorate({ flags: ['--enable-pprof'] });
  });
  afterAll(() => server.stop());

  it('the index lists the available profiles, and the path without a slash redirects to it', async () => {
    const { status, body } = await get('/');
    expect(status).toBe(200);
    for (const name of ['profile', 'heap', 'allocs', 'cmdline']) expect(body).toContain(`\n${name} `);
    expect((await get('')).headers['location']).toBe('/debug/pprof/');
    expect((await get('/cmdline')).body.split('\0')).toContain('--enable-pprof');
    expect((await get('/unknown')).status).toBe(404);
  });

  it('Go-specific profiles such as goroutine and mutex return 501 with an explanation', async () => {
    for (const name of ['goroutine', 'threadcreate', 'block', 'mutex', 'symbol', 'trace']) {
      const { status, headers, body } = await get(`/${name}?debug=1`);
      expect([name, status, headers['content-type']]).toEqual([name, 501, 'text/plain; charset=utf-8']);
      expect(body.length).toBeGreaterThan(20);
    }
  });

  it('returns a CPU profile of the requested duration', async () => {
    const { status, headers, body } = await get('/profile?seconds=0.3');
    expect([status, headers['content-type']]).toEqual([200, 'application/json']);
    expect(headers['content-disposition']).toBe('attachment; filename="profile.cpuprofile"');
    const { nodes, samples, startTime, endTime } = JSON.parse(body) as CpuProfile;
    expect(nodes.map(({ callFrame }) => callFrame.functionName)).toContain('(root)');
    expect(samples.length).toBeGreaterThan(0);
    expect(endTime - startTime).toBeGreaterThan(250_000);
  });

  it('returns heap profiles', async () => {
    for (const path of ['/heap?seconds=0.1', '/allocs?seconds=0.1']) {
      const { head } = JSON.parse((await get(path)).body) as { head: { callFrame: { functionName: string } } };
      expect(head.callFrame.functionName).toBe('(root)');
    }
    const snapshot = await get('/heap?snapshot=true');
    expect(snapshot.headers['content-disposition']).toBe('attachment; filename="heap.heapsnapshot"');
    const { nodes } = JSON.parse(snapshot.body) as { nodes: number[] };
    expect(nodes.length).toBeGreaterThan(10_000);
  });

  it('allows one profile at a time, limits its duration, and frees the slot of a cancelled one', async () => {
    const client = new AbortController();
    const long = fetch(`http://${server.endpoint}/debug/pprof/profile`, { signal: client.signal });
    await expect.poll(async () => (await get('/heap?seconds=0.01')).status).toBe(503);
    client.abort();
    await expect(long).rejects.toThrow();
    await expect.poll(async () => (await get('/heap?seconds=0.01')).status).toBe(200);
    for (const seconds of ['0', '-1', '121', 'x']) {
      const { status, body } = await get(`/profile?seconds=${seconds}`);
      expect([status, body]).toEqual([400, 'seconds must be above 0 and at most 120\n']);
    }
  });

  it('with authentication, serves profiles to anyone, and a heap snapshot only to root', async () => {
    const call = async (path: string, body: object): Promise<{ token?: string }> => {
      const response = await http(`${server.clientUrl}/v3/auth/${path}`, {
        method: 'POST',
        body: JSON.stringify(body),
      });
      expect(response.status, response.body).toBe(200);
      return JSON.parse(response.body) as { token?: string };
    };
    for (const name of ['root', 'shop']) await call('user/add', { name, password: 'secret' });
    await call('user/grant', { user: 'root', role: 'root' });
    await call('enable', {});
    const statusFor = async (name: string): Promise<number> => {
      const { token = '' } = await call('authenticate', { name, password: 'secret' });
      return (await http(`${server.clientUrl}/debug/pprof/heap?snapshot=true`, { headers: { authorization: token } }))
        .status;
    };
    expect((await get('/heap?seconds=0.01')).status).toBe(200);
    expect(await get('/heap?snapshot=true')).toMatchObject({
      status: 403,
      body: expect.stringContaining("root's token"),
    });
    expect([await statusFor('shop'), await statusFor('root')]).toEqual([403, 200]);
  });
});
