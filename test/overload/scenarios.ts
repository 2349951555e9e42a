/** Each scenario runs a few virtual seconds, and returns its figures. A small client writes beside every load. */
import { parseMetrics } from '#core/base/metrics-text.ts';
import { whySlow } from '#core/base/request-waits.ts';
import { gets, lists, Load, puts, scanningTxns, Watcher } from './loads.ts';
import { expectAllReturned, type Rig, startMember } from './member.ts';

const POD_BYTES = 15_000;

const times = <T>(length: number, make: () => T): T[] => Array.from({ length }, make);

export type Figures = Awaited<ReturnType<typeof measure>>;

async function measure(rig: Rig, ms: number, loads: readonly Load[], watchers: readonly Watcher[] = []) {
  const small = new Load(rig, puts('lease', 300));
  // The small client begins after the loads' first burst.
  await rig.loop.runFor(ms / 4);
  const before = loads.map(({ served }) => served);
  small.atRate(20);
  rig.iterationsMs.length = 0;
  await rig.loop.runFor(ms);
  const rates = loads.map(({ served }, at) => (1000 * (served - before[at]!)) / ms);
  const figures = {
    /** Calls served per second, by connection and in all. */
    rates,
    goodput: rates.reduce((sum, rate) => sum + rate),
    errors: [...new Set(loads.flatMap(({ errors }) => [...errors]))],
    small: { served: small.served, slowestMs: small.slowestMs, errors: [...small.errors] },
    /** At the end. */
    watchLagMs: Math.max(0, ...watchers.map(({ lagMs }) => lagMs)),
    longestIterationMs: rig.iterationsMs.reduce((a, b) => Math.max(a, b)),
    peakShare: Math.max(...Object.values(rig.peaks)),
    slowFor: whySlow(parseMetrics(rig.registry.expose()))?.reason,
    evictions: rig.refusals.count('memory'),
  };
  await expectAllReturned(rig);
  return figures;
}

/** Its keys are in the database, and three watchers have begun while it was idle. */
async function watchedMember(): Promise<[Rig, Watcher[]]> {
  const rig = await startMember(512);
  const watchers = times(3, () => new Watcher(rig));
  const writer = new Load(rig, puts('pod', POD_BYTES));
  for (let i = 0; i < 50; i++) await writer.once(2);
  await rig.loop.runFor(1500);
  return [rig, watchers];
}

async function filledMember(memoryMib: number, keys: number, bytes: number): Promise<Rig> {
  const rig = await startMember(memoryMib);
  await new Load(rig, puts('pod', bytes, keys)).once(keys);
  await rig.loop.runFor(1500);
  return rig;
}

/** Three connections offer twice the capacity, in unequal parts. */
export async function writeFlood(): Promise<Figures> {
  const [rig, watchers] = await watchedMember();
  const loads = [400, 600, 1000].map((rate) => new Load(rig, puts('pod', POD_BYTES)).atRate(rate));
  return measure(rig, 3000, loads, watchers);
}

/** The process stands still for 2 s, at 60% of its capacity. */
export async function pause(): Promise<Figures> {
  const [rig, watchers] = await watchedMember();
  const loads = times(3, () => new Load(rig, puts('pod', POD_BYTES)).atRate(200));
  rig.loop.spend(2000);
  return measure(rig, 4000, loads, watchers);
}

/** Writes, LISTs, live watchers and a watcher from the first revision all want the main thread. */
export async function everyTask(): Promise<Figures> {
  const [rig, watchers] = await watchedMember();
  const loads = [new Load(rig, puts('pod', POD_BYTES)).inFlight(200)];
  await rig.loop.runFor(500);
  loads.push(...times(4, () => new Load(rig, lists('pod')).inFlight(2)));
  return measure(rig, 3000, loads, [...watchers, new Watcher(rig, 1)]);
}

export async function costlyWrites(): Promise<Figures> {
  const rig = await filledMember(512, 500, 100);
  return measure(rig, 3000, [new Load(rig, scanningTxns('pod')).inFlight(1000)]);
}

export async function slowDisk(): Promise<Figures> {
  const rig = await startMember(256);
  Object.assign(rig.disk, { syncMs: 50, commitMs: 500 });
  return measure(
    rig,
    4000,
    times(100, () => new Load(rig, puts('blob', 500_000)).inFlight(1)),
  );
}

/** Each commit of the database takes longer than a request may. */
export async function slowCommits(): Promise<Figures> {
  const rig = await startMember(256);
  rig.disk.commitMs = 8000;
  return measure(rig, 9000, [new Load(rig, puts('pod', 5000)).inFlight(10)]);
}

/** They read at four times the documented minimum rate. */
export async function slowReaders(of: 'range' | 'key' = 'range'): Promise<Figures> {
  const rig = await (of === 'range' ? filledMember(256, 100, 10_000) : filledMember(256, 1, 1e6));
  const options = { hasFixedWindow: true, readBytesPerMs: 256 };
  return measure(
    rig,
    8000,
    times(100, () => new Load(rig, of === 'range' ? lists('pod') : gets('pod0'), options).inFlight(1)),
  );
}

/** Lists that are sent in chunks advance together, so the run must outlast a round of them. */
export async function largeLists(): Promise<Figures> {
  const rig = await filledMember(256, 8, 1e6);
  return measure(
    rig,
    8000,
    times(50, () => new Load(rig, lists('pod')).inFlight(2)),
  );
}

/** Thousands of small calls from busy clients, which end each request late. */
export async function manyCalls(): Promise<Figures> {
  const rig = await filledMember(256, 1, 50_000);
  const writers = times(20, () => new Load(rig, puts('config', 10_000), { endDelayMs: 1500 }).inFlight(200));
  return measure(rig, 4000, [...writers, ...times(4, () => new Load(rig, gets('pod0')).inFlight(1500))]);
}
