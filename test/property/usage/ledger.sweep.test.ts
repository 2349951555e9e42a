/**
 * Checks the ledger against a full scan of table `rev`, with scans, large writes, compactions and flushes interleaved.
 */
import { expect, test } from 'vitest';
import { EMPTY, fromBinaryString, prefixEnd, toBinaryString } from '#core/base/bytes.ts';
import { SeededRandom } from '#core/base/random.ts';
import { decodeKeyValue } from '#core/mvcc/key-value.ts';
import { revisionIsTombstone } from '#core/mvcc/revision.ts';
import type { StagedTxn } from '#core/mvcc/staged-txn.ts';
import { MvccStore } from '#core/mvcc/store.ts';
import { WriteBuffer } from '#core/mvcc/write-buffer.ts';
import { WorkJob, type Job, type Work } from '#core/ports/job.ts';
import type { Account } from '#core/usage/account.ts';
import { Ledger, type LedgerLimits } from '#core/usage/ledger.ts';
import { Grouping } from '#core/usage/grouping.ts';
import type { Tenants } from '#core/usage/tenants.ts';
import { pick, runJob } from '../../model/mvcc-rig.ts';
import { MemoryBackend } from '../../support/memory-backend.ts';
import { sampleSize } from '../../support/test-length.ts';

const SEEDS = sampleSize(40);
const STEPS = 400;
/** Small, so that accounts are dropped and counted again all the time. */
const LIMITS: LedgerLimits = {
  accountsMax: [8, 12],
  recountsMax: 2,
  sampleBytes: 600,
  largestKeysMax: 16,
  busiestKeysMax: 8,
  tenantsMax: 4,
};
const TYPES = [
  ...['pods/', 'events/', 'example.com/widgets/', 'example.com/', 'services/specs/', ''].map(
    (type) => `/registry/${type}`,
  ),
  '/a/',
  '/a\0/',
  'b/',
  '//',
  '/\xff/',
  '/c/',
  '/d/',
  '/e/',
  '/',
  '',
  `/${'long'.repeat(140)}/`,
];
const NAMESPACES = ['', '', 'x/', 'y/', 'x\0/', 'z/z/', '/'];
const NAMES = ['k', 'k\0', 'l', '\xff'];
const PINNED = ['/registry/', '/registry/pods/x', '/a'];
const TENANT_PARENTS = ['/', '/a/', '/registry/pods/'].map(fromBinaryString);

interface Version {
  readonly key: string;
  readonly bytes: number;
  isLive: boolean;
}

class Rig {
  readonly seen = { recounts: 0, refills: 0, resets: 0, incomplete: 0 };
  readonly #random: SeededRandom;
  readonly #later: (() => void)[] = [];
  readonly #backend = new MemoryBackend({ later: (run) => void this.#later.push(run) });
  #buffer = new WriteBuffer(this.#backend);
  #store = new MvccStore(this.#buffer);
  #compaction: Job<number> | undefined;
  #ledger = this.#observe();

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  step(): void {
    const choice = this.#random.below(100);
    if (choice < 45) this.#smallWrite();
    else if (choice < 52) this.#largeWrite();
    else if (choice < 80) this.#ledger.step(this.#store.reader, 1 + this.#random.below(12));
    else if (choice < 94) this.#background();
    else if (choice < 95) this.#deleteAll();
    else if (choice < 99) this.seen.refills += Number(this.#ledger.refill());
    else this.#replaceState();
    this.seen.recounts += this.#ledger.tree.recounts.size;
  }

  finishScans(): void {
    while (this.#ledger.isScanning) this.#ledger.step(this.#store.reader, 50);
  }

  check(note: string): void {
    const versions = this.#fullScan();
    const { tree, pinned, largest, isSurveyed } = this.#ledger;
    const accounts = [...tree.accounts()];
    expect(accounts.length, note).toBeLessThanOrEqual(LIMITS.accountsMax[0] + LIMITS.accountsMax[1]);
    for (const account of [tree.root, ...accounts, ...pinned]) this.#checkAccount(account, versions, note);
    for (const tenants of this.#ledger.tenants) this.#checkTenants(tenants, versions, note);
    if (!isSurveyed) return;
    const live = versions.filter(({ isLive }) => isLive).map(({ bytes }) => bytes);
    const listed = largest.list().map(({ bytes }) => bytes);
    expect(listed, note).toEqual(live.sort((a, b) => b - a).slice(0, listed.length));
    if (!largest.isDepleted) expect(listed.length, note).toBeGreaterThanOrEqual(Math.min(live.length, 2));
  }

  #checkTenants(tenants: Tenants, versions: Version[], note: string): void {
    const { total, size } = tenants;
    expect(size, note).toBeLessThanOrEqual(LIMITS.tenantsMax);
    for (const account of [total, ...tenants.accounts()]) this.#checkAccount(account, versions, note);
    if (!total.isComplete || total.hasUntracked) return;
    const stored = versions.map(({ key }) => toBinaryString(tenants.prefixOf(fromBinaryString(key))));
    const counted = [...tenants.accounts()].map(({ prefix }) => toBinaryString(prefix));
    expect(new Set(counted), note).toEqual(new Set(stored.filter((prefix) => prefix !== '' && prefix.length < 512)));
  }

  #checkAccount({ prefix, keys, liveBytes, historyBytes, isComplete }: Account, all: Version[], note: string): void {
    const name = toBinaryString(prefix);
    const expected: [number, number, number] = [0, 0, 0];
    for (const { bytes, isLive } of all.filter(({ key }) => key.startsWith(name))) {
      expected[0] += Number(isLive);
      expected[isLive ? 1 : 2] += bytes;
    }
    const found = [keys, liveBytes, historyBytes];
    if (!isComplete) this.seen.incomplete++;
    const isRight = found.every((value, at) =>
      isComplete ? value === expected[at] : value >= 0 && value <= (expected[at] as number),
    );
    if (!isRight) expect(found, `${note}, prefix ${JSON.stringify(name)}, complete: ${isComplete}`).toEqual(expected);
  }

  #fullScan(): Version[] {
    const versions: Version[] = [];
    const newest = new Map<string, Version>();
    const cursor = this.#buffer.cursor('rev');
    for (let found = cursor.seek(new Uint8Array(1)); found; found = cursor.next()) {
      const { key, value } = decodeKeyValue(cursor.value);
      const version = {
        key: toBinaryString(key),
        bytes: key.length + value.length,
        isLive: !revisionIsTombstone(cursor.key),
      };
      const replaced = newest.get(version.key);
      if (replaced !== undefined) replaced.isLive = false;
      newest.set(version.key, version);
      versions.push(version);
    }
    cursor.close();
    return versions;
  }

  #observe(): Ledger {
    const ledger = new Ledger({
      limits: LIMITS,
      pinned: PINNED.map(fromBinaryString),
      tenantParents: TENANT_PARENTS,
      grouping: new Grouping(undefined, EMPTY, TENANT_PARENTS),
    });
    const reset = (): void => {
      this.seen.resets++;
      this.#ledger = this.#observe();
    };
    this.#store.observer = Object.assign(ledger, { reset });
    return ledger;
  }

  #key(): Uint8Array {
    return fromBinaryString([TYPES, NAMESPACES, NAMES].map((parts) => pick(this.#random, parts)).join(''));
  }

  #put(txn: Pick<StagedTxn, 'put'>): void {
    txn.put(
      this.#key(),
      new Uint8Array(this.#random.below(4) * this.#random.below(60)),
      pick(this.#random, [0n, 1n, 2n]),
    );
  }

  #smallWrite(): void {
    const txn = this.#store.begin();
    for (let ops = 1 + this.#random.below(4); ops > 0; ops--) {
      if (this.#random.below(4) === 0) txn.deleteRange(this.#key(), EMPTY);
      else this.#put(txn);
    }
    txn.end();
  }

  /** Empties the tables of accounts and keys, so that the ledger has to refill them. */
  #deleteAll(): void {
    const txn = this.#store.begin();
    txn.deleteRange(fromBinaryString('/'), fromBinaryString('c'));
    txn.end();
    this.seen.refills += Number(this.#ledger.refill());
  }

  #largeWrite(): void {
    const txn = this.#store.beginStaged();
    runJob(new WorkJob(this.#largeWork(txn)), this.#random, () => this.#background(), 2);
    if (this.#random.below(12) === 0) txn.giveUp();
    else txn.publish();
  }

  *#largeWork(txn: StagedTxn): Work<void> {
    this.#put(txn);
    yield 1;
    const start = fromBinaryString(pick(this.#random, TYPES) || 'k');
    // A lease's expiry is such a revocation.
    if (this.#random.below(3) === 0) yield* txn.deleteLeaseKeys(pick(this.#random, [1n, 2n]));
    else yield* txn.deleteRangeWork(start, prefixEnd(start) as Uint8Array);
    this.#put(txn);
    yield* txn.finish();
  }

  /** Work that may also run during a large write. */
  #background(): void {
    const { currentRev, compactRev } = this.#store;
    const revision = currentRev - this.#random.below(5);
    if (this.#random.below(5) === 0 && revision > Math.max(0, compactRev)) this.#store.compact(revision);
    this.#compaction ??= this.#store.compactionJob(false);
    if (this.#compaction?.step(1 + this.#random.below(30)) === true) this.#endCompaction();
    if (this.#random.below(3) === 0) this.#flush();
  }

  #endCompaction(): void {
    this.#compaction?.close();
    this.#compaction = undefined;
  }

  #flush(): void {
    const batch = this.#buffer.beginFlush();
    if (batch !== undefined) this.#backend.commit(batch, () => this.#buffer.endFlush());
    for (const run of this.#later.splice(0)) run();
  }

  /** Goes back to the state of the last flush: as the installation of a snapshot does, or as a restart. */
  #replaceState(): void {
    this.#endCompaction();
    if (this.#random.below(2) === 0) {
      this.#buffer.restart();
      this.#store.reload();
      return;
    }
    this.#buffer.close();
    this.#buffer = new WriteBuffer(this.#backend);
    this.#store = new MvccStore(this.#buffer);
    this.#ledger = this.#observe();
  }
}

test(`the usage ledger matches a full scan of the store: ${SEEDS} runs of ${STEPS} steps`, () => {
  const seen = { recounts: 0, refills: 0, resets: 0, incomplete: 0 };
  for (let seed = 1; seed <= SEEDS; seed++) {
    const rig = new Rig(seed);
    for (let step = 1; step <= STEPS; step++) {
      rig.step();
      if (step % 100 === 0) rig.finishScans();
      if (step % 5 === 0) rig.check(`seed ${seed}, step ${step}`);
    }
    for (const name of Object.keys(seen) as (keyof typeof seen)[]) seen[name] += rig.seen[name];
  }
  for (const [name, count] of Object.entries(seen)) expect(count, name).toBeGreaterThan(sampleSize(10));
});
