import { describe, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import type { Message } from '#core/gen/raftpb.ts';
import { newMessage } from '#core/raft/messages.ts';
import { Outbox } from '#server/raft/outbox.ts';

function numbered(...numbers: number[]): Message[] {
  return numbers.map((number) => ({ ...newMessage(4, 2n), index: number }));
}

function recording(): { outbox: Outbox; sent: number[] } {
  const sent: number[] = [];
  return { outbox: new Outbox((messages) => sent.push(...messages.map(({ index }) => index))), sent };
}

describe('Outbox', () => {
  test('sends messages immediately if no write is pending', () => {
    const { outbox, sent } = recording();
    outbox.follow(numbered(1));
    outbox.follow([]);
    expect(sent).toEqual([1]);
  });

  test("holds messages behind a pending write, and sends them after that write's own messages", () => {
    const { outbox, sent } = recording();
    const release = outbox.hold(numbered(1));
    outbox.follow(numbered(2));
    expect(sent).toEqual([]);
    release();
    expect(sent).toEqual([1, 2]);
  });

  test('sends nothing if a later write becomes durable before an earlier one', () => {
    const { outbox, sent } = recording();
    const first = outbox.hold(numbered(1));
    const second = outbox.hold([]);
    outbox.follow(numbered(3));
    second();
    expect(sent).toEqual([]);
    first();
    expect(sent).toEqual([1, 3]);
  });

  test('sends each message in order once all earlier writes are durable, in random schedules', () => {
    for (let seed = 0; seed < 80; seed++) {
      const random = new SeededRandom(seed);
      const { outbox, sent } = recording();
      const steps: { number: number; durable: boolean; release: (() => void) | undefined }[] = [];
      for (let round = 0; round < 30; round++) {
        const open = steps.filter(({ durable }) => !durable);
        if (open.length > 0 && random.below(2) === 0) {
          const step = open[random.below(open.length)];
          if (step === undefined) continue;
          step.durable = true;
          step.release?.();
        } else if (random.below(2) === 0) {
          steps.push({ number: round, durable: false, release: outbox.hold(numbered(round)) });
        } else {
          steps.push({ number: round, durable: true, release: undefined });
          outbox.follow(numbered(round));
        }
        const blocked = steps.findIndex(({ durable }) => !durable);
        const free = blocked === -1 ? steps : steps.slice(0, blocked);
        expect(sent, `seed ${seed}, round ${round}`).toEqual(free.map(({ number }) => number));
      }
    }
  });
});
