/** Calls that hold the memory of a large request complete, whatever waits ahead of them for a response's memory. */
import { expect, test } from 'vitest';
import { encodeDeleteRangeRequest, encodeTxnRequest, type RequestOpInit } from '#core/gen/rpc.ts';
import { KVService } from '#core/gen/services.ts';
import { RevisionPermit } from '#server/callers/revision-permit.ts';
import { descendingLists, Load, puts, type Requests } from './loads.ts';
import { expectAllReturned, type Rig, startMember } from './member.ts';

const { DeleteRange, Txn } = KVService.methods;
const HUGE_KEYS = 55;
const CLIENTS = 60;
const VALUE = new Uint8Array(1.1e6);
const GET = { requestRange: { key: Buffer.from('pod0') } };
const PUT = { requestPut: { key: Buffer.from('pod0'), value: VALUE } };

function txns(...success: RequestOpInit[]): Requests {
  const request = encodeTxnRequest({ success });
  return () => [Txn.path, request];
}

const HOLDERS = {
  'writes with a long response': txns(GET, GET, PUT),
  'writes with a short response': txns(GET, PUT),
  'reads with a long response': txns(GET, GET, { requestRange: { key: VALUE } }),
};

async function call(rig: Rig, requests: Requests): Promise<string> {
  return new Promise((onEnd) => rig.connect().call(...requests(0), { onEnd }));
}

/** Each needs most of the pool, and resolves to its status. */
const HUGE_MESSAGES = {
  'a delete': (rig) => {
    const request = { key: Buffer.from('huge'), rangeEnd: Buffer.from('huge~'), prevKv: true };
    return call(rig, () => [DeleteRange.path, encodeDeleteRangeRequest(request)]);
  },
  'a sorted list': (rig) => call(rig, descendingLists('huge')),
  'a revision': async ({ pool, member }) => {
    const permit = new RevisionPermit(pool, member.server.limits);
    await new Promise<void>((resume) => permit.wait((HUGE_KEYS * 1e6) / 2, resume));
    permit.release();
    return 'OK';
  },
} satisfies Record<string, (rig: Rig) => Promise<string>>;

const CASES = Object.entries(HOLDERS).flatMap(([holders, requests]) =>
  Object.entries(HUGE_MESSAGES).map(([message, begin]) => ({ holders, requests, message, begin })),
);

test.for(CASES)('$holders complete behind $message', async ({ requests, begin }) => {
  const rig = await startMember(256);
  await new Load(rig, puts('huge', 1e6, HUGE_KEYS)).once(HUGE_KEYS);
  await new Load(rig, puts('pod', VALUE.length)).once(1);
  await rig.loop.runFor(1500);

  // The uploads have their permits at once, and arrive only after the huge message has queued.
  const statuses: string[] = [];
  const onEnd = (status: string): void => void statuses.push(status);
  for (let i = 0; i < CLIENTS; i++) rig.connect({ sendBytesPerMs: 1000 }).call(...requests(i), { onEnd });
  await rig.loop.runFor(50);
  void begin(rig).then(onEnd);
  await rig.loop.runFor(700);
  expect(rig.pool.claimedBytes).toBeGreaterThan(rig.pool.sizeBytes / 2);

  for (let ms = 0; ms < 30_000 && statuses.length <= CLIENTS; ms += 500) await rig.loop.runFor(500);
  expect(statuses).toEqual(Array.from({ length: CLIENTS + 1 }, () => 'OK'));
  await expectAllReturned(rig);
});
