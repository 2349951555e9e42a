/** Which peers a member without a database asks for their state. */
import { expect, test } from 'vitest';
import type { Message } from '#core/gen/raftpb.ts';
import { StateRequest, type StateRequestDeps } from '#server/integrity/state-request.ts';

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
