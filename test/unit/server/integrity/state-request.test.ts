/** Which peers a member without a database asks for their state. */
import { expect, test } from 'vitest';
import type { Message } from '#core/gen/raftpb.ts';
import { StateRequest, type StateRequestDeps } from '#server/integrity/state-request.ts';
import type { ReceivedNote } from '#server/peers/notes.ts';

test.each([
  [[], 0],
  [[2n], 15],
  [[2n, 3n], 0],
])(
  'if the members [%s] are known to differ, member 2 is asked for its state after %i other requests',
  (differing, requests) => {
    const asked: bigint[] = [];
    const send = (messages: Message[]): void => void asked.push(...messages.map(({ to }) => to));
    const transport = { peers: () => [2n, 3n], activeSince: () => 0, send };
    const request = new StateRequest({
      transport,
      differing,
      liveLeader: () => undefined,
    } as unknown as StateRequestDeps);
    for (let tick = 0; tick < 20; tick++) request.tick();
    expect(asked.indexOf(2n)).toBe(requests);
  },
);

/** Member 2 leads. */
function requestWithLeader(): { request: StateRequest; steps: unknown[] } {
  const steps: unknown[] = [];
  const send = (messages: Message[]): void => void steps.push(...messages.map(({ to }) => to));
  const transport = { peers: () => [2n, 3n], activeSince: () => 0, send };
  const deps = { transport, differing: [], liveLeader: () => 2n, onUnsupported: () => steps.push('unsupported') };
  return { request: new StateRequest(deps as unknown as StateRequestDeps), steps };
}

test.each([
  ['accepts is asked for three more ticks', true, [2n, 2n, 2n, 2n, 3n]],
  ['declines loses its turn', false, [2n, 3n, 2n, 3n, 2n]],
])('a peer that %s', (_, isAffirmed, expected) => {
  const { request, steps } = requestWithLeader();
  request.tick();
  request.receive({ sender: 2n, isAffirmed } as ReceivedNote);
  for (let tick = 0; tick < 4; tick++) request.tick();
  expect(steps).toEqual(expected);
});

test('a leader that ignores five requests counts as unable to supply its state', () => {
  const { request, steps } = requestWithLeader();
  for (let tick = 0; tick < 10; tick++) request.tick();
  expect(steps).toEqual([2n, 3n, 2n, 3n, 2n, 3n, 2n, 3n, 2n, 'unsupported']);
});
