/** Uses what a server loads or starts only on demand: worker threads and large packages. */
import { expect } from 'vitest';
import { http } from './http.ts';

/** Enough keys that a range is offloaded from the main thread. */
export const KEY_COUNT = 1500;
const KEYS_PER_TXN = 100;
const ALL_KEYS = { key: btoa('k'), range_end: btoa('l') };

/** A call of the JSON gateway that must succeed. */
export async function call(url: string, path: string, request: object = {}): Promise<Record<string, unknown>> {
  const { status, body } = await http(`${url}/v3/${path}`, { method: 'POST', body: JSON.stringify(request) });
  expect(status, `${path}: ${body.slice(0, 500)}`).toBe(200);
  return JSON.parse(body) as Record<string, unknown>;
}

export async function putManyKeys(url: string): Promise<void> {
  for (let first = 0; first < KEY_COUNT; first += KEYS_PER_TXN) {
    const success = Array.from({ length: KEYS_PER_TXN }, (_, i) => ({ request_put: { key: btoa(`k${first + i}`) } }));
    await call(url, 'kv/txn', { success });
  }
}

/** Call after putManyKeys. HashKV waits for a reader thread, if any is allowed, so the range finds it ready. */
export async function readManyKeys(url: string): Promise<void> {
  expect(await call(url, 'maintenance/hashkv')).toHaveProperty('hash');
  expect((await call(url, 'kv/range', ALL_KEYS))['kvs']).toHaveLength(KEY_COUNT);
}

export function addUser(url: string): Promise<unknown> {
  return call(url, 'auth/user/add', { name: 'alice', password: 'secret' });
}
