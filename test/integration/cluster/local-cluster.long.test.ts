/** Tests the local three-member cluster of `npm run cluster`, without its setup step. */
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, expect, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { freePorts } from '../../support/free-port.ts';
import { RawClient } from '../../support/raw-client.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { text } from '../../support/values.ts';

const ROOT = join(import.meta.dirname, '../../..');

withBundleForFile();

const dir = tempDir('local-cluster-', afterAll);
const running = new Set<ChildProcess>();

afterEach(() => {
  // The script stops its members on any exit except SIGKILL.
  for (const child of running) child.kill('SIGTERM');
});

class LocalCluster {
  readonly #child: ChildProcess;
  readonly ended: Promise<number | null>;
  stdout = '';
  stderr = '';

  constructor(...args: string[]) {
    this.#child = spawn(process.execPath, [join(ROOT, 'scripts/cluster/main.ts'), ...args]);
    running.add(this.#child);
    this.#child.stdout?.on('data', (chunk: Buffer) => (this.stdout += chunk.toString()));
    this.#child.stderr?.on('data', (chunk: Buffer) => (this.stderr += chunk.toString()));
    this.ended = new Promise((resolve) => {
      this.#child.once('close', (code) => {
        running.delete(this.#child);
        resolve(code);
      });
    });
  }

  interrupt(): void {
    this.#child.kill('SIGINT');
  }

  /** The endpoints of the line to paste, once it is printed. */
  async endpoints(): Promise<string[]> {
    await expect.poll(() => this.stdout + this.stderr, { timeout: 60_000 }).toContain('Ctrl-C stops all');
    const line = /--endpoints=(\S+) endpoint status -w table/.exec(this.stdout)?.[1];
    return (line ?? '').split(',');
  }

  get pids(): number[] {
    return [...this.stdout.matchAll(/process (\d+)/g)].map(([, pid]) => Number(pid));
  }
}

async function withClient<T>(endpoint: string, use: (client: RawClient) => Promise<T>): Promise<T> {
  using client = new RawClient(endpoint);
  return await use(client);
}

async function read(endpoint: string, key: string): Promise<string[]> {
  const { kvs } = await withClient(endpoint, (client) => client.range({ key }));
  return kvs.map(({ value }) => text(value));
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

test('`npm run cluster` starts three members, restarts a killed one, stops all on Ctrl-C, and keeps the data', async () => {
  const args = [`--base-port=${await freePorts(30)}`, `--data-dir=${join(dir, 'three')}`];
  const first = new LocalCluster(...args, '--max-txn-ops', '77');
  const endpoints = await first.endpoints();
  expect(endpoints).toHaveLength(3);
  for (const [i, endpoint] of endpoints.entries()) {
    await withClient(endpoint, (client) => client.put({ key: `through ${i}`, value: endpoint }));
    for (const other of endpoints) expect(await read(other, `through ${i}`)).toEqual([endpoint]);
  }
  expect((await fetch(/^Dashboard: (.*)/m.exec(first.stdout)?.[1] ?? '')).status).toBe(200);
  const { pids } = first;
  expect(pids.filter(isAlive)).toHaveLength(3);
  process.kill(pids[0] as number, 'SIGKILL');
  await expect.poll(() => first.stderr, { timeout: 60_000 }).toContain('m1 is back');
  for (const endpoint of endpoints)
    expect(await (await fetch(`http://${endpoint}/metrics`)).text()).toContain('name="max-txn-ops",value="77"');
  first.interrupt();
  // One Ctrl-C causes two signals: from the terminal and from npm.
  first.interrupt();
  expect(await first.ended).toBe(0);
  expect(pids.filter(isAlive)).toEqual([]);

  const again = new LocalCluster(`--data-dir=${join(dir, 'three')}`);
  expect(await again.endpoints()).toEqual(endpoints);
  for (const [i, endpoint] of endpoints.entries()) expect(await read(endpoint, `through ${i}`)).toEqual([endpoint]);

  const second = new LocalCluster(`--data-dir=${join(dir, 'three')}`, '--members=5');
  expect(await second.ended).toBe(1);
  expect(second.stderr).toMatch(/holds a cluster of 3 with client ports/);
  const third = new LocalCluster(args[0] as string, `--data-dir=${join(dir, 'other')}`);
  expect(await third.ended).toBe(1);
  expect(third.stderr).toMatch(/port \d+ is in use: .*--base-port/);
  again.interrupt();
  expect(await again.ended).toBe(0);
}, 180_000);

test('`npm run cluster` refuses an unknown flag or an invalid value before it creates its data directory', async () => {
  const data = join(dir, 'never');
  for (const flag of ['--members=0', '--base-port=x', '--member=3', '--wal-dir=w', '--base-port=65535']) {
    const refused = new LocalCluster(flag, `--data-dir=${data}`);
    expect(await refused.ended).toBe(1);
    expect(refused.stderr).toMatch(/--members|--base-port|member/);
  }
  expect(existsSync(data)).toBe(false);
});
