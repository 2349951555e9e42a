import { expect, test } from 'vitest';
import { Uploads } from '#adapters/rpc/h2/uploads.ts';
import { RequestGate } from '#server/callers/request-gate.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

const MIB = 1024 ** 2;

test.each([
  { client: 'sends them back to back', awaitsResponse: false, pauses: [true, false, false] },
  { client: 'awaits each response', awaitsResponse: true, pauses: [true, true, true] },
])('messages that each need 2 s share one deadline, or not, if the client $client', ({ awaitsResponse, pauses }) => {
  const clock = new ManualClock();
  const budget = { max: 8 * MIB, ceilingBytes: 12 * MIB, total: 0, pendingBytes: 8 * MIB };
  const uploads = new Uploads(new RequestGate(budget, clock), 'a', () => () => {});
  const seen = pauses.map(() => {
    const stream = {
      isOver: false,
      bytes: 0,
      setUploadBytes: (bytes: number) => void (stream.bytes = bytes),
      refuseUpload() {},
    };
    budget.total = 9 * MIB;
    uploads.begin(stream, MIB);
    clock.advance(2000);
    const { isPaused } = uploads;
    budget.total = 8 * MIB;
    clock.advance(10);
    expect(stream.bytes).toBe(MIB);
    uploads.end(stream);
    if (awaitsResponse) uploads.forget(stream);
    return isPaused;
  });
  expect(seen).toEqual(pauses);
});
