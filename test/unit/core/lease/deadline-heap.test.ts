import { describe, expect, it } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { DeadlineHeap } from '#core/lease/deadline-heap.ts';

interface Item {
  readonly name: string;
  position: number;
}

function newHeap(): DeadlineHeap<Item> {
  return new DeadlineHeap<Item>({
    get: (item) => item.position,
    set: (item, position) => void (item.position = position),
  });
}

function items(): [Item, Item, Item, Item] {
  return [
    { name: 'a', position: 0 },
    { name: 'b', position: 0 },
    { name: 'c', position: 0 },
    { name: 'd', position: 0 },
  ];
}

function takeAll(heap: DeadlineHeap<Item>, nowMs: number): string[] {
  const out: string[] = [];
  for (let item = heap.takeDue(nowMs); item !== undefined; item = heap.takeDue(nowMs)) out.push(item.name);
  return out;
}

describe('DeadlineHeap', () => {
  it('returns each due item once, earliest first', () => {
    const heap = newHeap();
    const [a, b, c] = items();
    heap.set(c, 30);
    heap.set(a, 10);
    heap.set(b, 20);
    expect(takeAll(heap, 9)).toEqual([]);
    expect(takeAll(heap, 20)).toEqual(['a', 'b']);
    expect(takeAll(heap, 100)).toEqual(['c']);
    expect(heap.size).toBe(0);
  });

  it('reorders items whose deadlines move later or earlier', () => {
    const heap = newHeap();
    const [a, b] = items();
    heap.set(a, 10);
    heap.set(b, 50);
    heap.set(a, 40);
    heap.set(b, 30);
    expect(takeAll(heap, 29)).toEqual([]);
    expect(takeAll(heap, 100)).toEqual(['b', 'a']);
  });

  it('drops the deadline of a deleted item, even if the item is added again', () => {
    const heap = newHeap();
    const [a] = items();
    heap.set(a, 10);
    heap.delete(a);
    expect(takeAll(heap, 100)).toEqual([]);
    heap.set(a, 10);
    heap.delete(a);
    heap.set(a, 200);
    expect(takeAll(heap, 100)).toEqual([]);
    expect(takeAll(heap, 200)).toEqual(['a']);
  });

  it('replaceAll() replaces all items at once', () => {
    const heap = newHeap();
    const [a, b, c, d] = items();
    heap.set(a, 1);
    heap.set(d, 2);
    heap.replaceAll([a, b, c], Uint32Array.of(2, 0, 1), Float64Array.of(10, 20, 30));
    heap.set(c, 25);
    heap.set(b, 5);
    expect(takeAll(heap, 9)).toEqual(['b']);
    expect(takeAll(heap, 100)).toEqual(['a', 'c']);
  });

  it('agrees with a plain map under random operations', () => {
    const random = new SeededRandom(1);
    const heap = newHeap();
    const all = Array.from({ length: 100 }, (_, at) => ({ name: String(at), position: 0 }));
    const deadlines = new Map<Item, number>();
    for (let step = 0; step < 100_000; step++) {
      const item = all[random.below(all.length)] as Item;
      const choice = random.below(20);
      if (choice === 0) {
        const nowMs = Math.min(...deadlines.values()) + random.below(3);
        const taken = heap.takeDue(nowMs);
        if (taken === undefined || deadlines.get(taken) !== Math.min(...deadlines.values())) {
          throw new Error(`step ${step}: ${taken?.name} is not the earliest`);
        }
        deadlines.delete(taken);
      } else if (choice === 1) {
        heap.delete(item);
        deadlines.delete(item);
      } else {
        const deadlineMs = random.below(1_000_000);
        heap.set(item, deadlineMs);
        deadlines.set(item, deadlineMs);
      }
      if (heap.size !== deadlines.size) throw new Error(`step ${step}: ${heap.size} items, not ${deadlines.size}`);
    }
    expect(heap.size).toBeGreaterThan(50);
  });
});
