import { setImmediate } from 'node:timers/promises';
import { beforeEach, expect, test } from 'vitest';
import { Code, etcdError } from '#core/base/etcd-error.ts';
import { keyOfText } from '#core/base/key-text.ts';
import { decodeTxnRequest, encodeTxnRequest, type RequestOpInit, type TxnRequestInit } from '#core/gen/rpc.ts';
import { MvccStore } from '#core/mvcc/store.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { silentLogger } from '#core/ports/logger.ts';
import { EXEMPT_KEYS_MAX } from '#core/usage/exempt-keys.ts';
import type { Caller } from '#server/callers/caller.ts';
import { JobRunner } from '#server/job-runner.ts';
import { PrefixQuotas, type PrefixQuotasDeps, type PuttingProposal } from '#server/usage/prefix-quotas.ts';
import { UsageMonitor, type UsageMonitorDeps } from '#server/usage/usage-monitor.ts';
import { ManualTimers } from '../../../support/manual-clock.ts';
import { MemoryBackend } from '../../../support/memory-backend.ts';
import { NO_USERS } from '../../../support/no-users.ts';

const SETTINGS = {
  prefixes: [{ prefix: '/full/', unit: 'keys', limit: 1, source: 'test' }],
  tenants: [],
  resourceType: undefined,
} as const;
const EXCEEDED = {
  code: Code.FailedPrecondition,
  message: expect.stringContaining('/full/ holds 1 keys and its limit is 1'),
};

let store: MvccStore;
let quotas: PrefixQuotas;
let core: { linearizable: () => unknown; space: () => unknown };
let authenticator: { permit: () => unknown };

beforeEach(async () => {
  const clock = new ManualTimers();
  store = new MvccStore(new WriteBuffer(new MemoryBackend()));
  core = { linearizable: () => {}, space: () => ({ freeBytes: Infinity, totalBytes: Infinity }) };
  authenticator = { ...NO_USERS, permit: () => {} };
  const jobs = new JobRunner(clock);
  const deps = { clock, store, core, authenticator, jobs, logger: silentLogger } as unknown as UsageMonitorDeps &
    PrefixQuotasDeps;
  const monitor = new UsageMonitor(deps, SETTINGS);
  write('/full/old');
  for (monitor.start(); monitor.ledger.isScanning; clock.advance(10)) await setImmediate();
  quotas = new PrefixQuotas(deps, monitor);
});

function write(key: string): void {
  const txn = store.begin();
  txn.put(keyOfText(key), Uint8Array.of(1), 0n);
  txn.end();
}

function admit(txn: TxnRequestInit, apply = (): void => {}): Promise<string> {
  const proposal = { kind: 'txn', request: decodeTxnRequest(encodeTxnRequest(txn)) } as PuttingProposal;
  return quotas.admit({} as Caller, proposal, async () => {
    await setImmediate();
    apply();
    return 'proposed';
  });
}

const put = (key: string): RequestOpInit => ({ requestPut: { key: keyOfText(key) } });
const isAbsent = (key: string, end = '') => [{ key: keyOfText(key), rangeEnd: keyOfText(end), version: 0 }];
const CREATE = [put('/full/new')];

test.each<[string, TxnRequestInit]>([
  ['updates a key', { success: [put('/full/old')] }],
  ['creates a key elsewhere', { success: [put('/other')] }],
  ['creates a key only in the branch that is not taken', { compare: isAbsent('/full/old'), success: CREATE }],
  ['guards its create with a range comparison that fails', { compare: isAbsent('/full/', '/full0'), success: CREATE }],
])('a full quota admits a txn that %s', async (_, txn) => {
  expect(await admit(txn)).toBe('proposed');
});

test.each<[string, TxnRequestInit]>([
  ['a key in its success branch', { compare: isAbsent('/full/new'), success: CREATE }],
  ['a key in its failure branch', { compare: isAbsent('/full/old'), failure: CREATE }],
  ['a key in a nested txn', { success: [put('/other'), { requestTxn: { success: CREATE } }] }],
  ['two exempt keys', { success: [put('/full/masterleases/a'), put('/full/masterleases/b')] }],
])('a full quota rejects a txn that creates %s', async (_, txn) => {
  await expect(admit(txn)).rejects.toMatchObject(EXCEEDED);
  expect(quotas.rejections).toBe(1);
});

test('a lagging member catches up before it takes a put for a create', async () => {
  core.linearizable = () => setImmediate().then(() => write('/full/new'));
  expect(await admit({ success: CREATE })).toBe('proposed');
});

test('a caller without permission learns nothing about the quota', async () => {
  authenticator.permit = () => Promise.reject(etcdError('PermissionDenied'));
  await expect(admit({ success: CREATE })).rejects.toThrow('permission denied');
});

test('concurrent creates do not exceed the bound on exempt keys', async () => {
  const keys = Array.from({ length: EXEMPT_KEYS_MAX + 5 }, (_, i) => `/full/masterleases/${i}`);
  const results = await Promise.allSettled(keys.map((key) => admit({ success: [put(key)] }, () => write(key))));
  expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(EXEMPT_KEYS_MAX);
});
