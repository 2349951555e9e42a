/** Finds where the terminations of a selector's containers began and ended. A range need not include either. */
import { equalBytes, toBinaryString } from '#core/base/bytes.ts';
import { parseKey } from '#core/kubernetes/key.ts';
import { containerKey, containersOf, type Container } from './containers.ts';
import type { Change } from './history.ts';
import { isOpaque, isTerminating } from './objects.ts';
import type { Selector } from './selector.ts';

interface ContainerSpan {
  readonly container: Container;
  readonly key: Uint8Array;
  /** The revision that began the termination, or Infinity. */
  first: number;
  /** The revision that deleted the container or ended an open selector by reverting it, or Infinity. */
  last: number;
  /** The value before the selected revisions. */
  original?: Uint8Array;
}

export class ContainerSpans {
  readonly all: readonly Readonly<ContainerSpan>[];
  readonly #root: Uint8Array;
  readonly #selector: Selector;
  readonly #byKey: Map<string, ContainerSpan>;

  constructor(root: Uint8Array, selector: Selector, containers: readonly Container[]) {
    this.all = containers.map((container) => ({
      container,
      key: containerKey(root, container),
      first: Infinity,
      last: Infinity,
    }));
    this.#root = root;
    this.#selector = selector;
    this.#byKey = new Map(this.all.map((span) => [toBinaryString(span.key), span]));
  }

  /** The revision that ended the last termination, or Infinity. */
  get end(): number {
    return this.all.length === 0 ? Infinity : Math.max(...this.all.map(({ last }) => last));
  }

  add({ key, revision, current, previous }: Change): void {
    const { first, last } = this.#selector;
    const span = this.#byKey.get(toBinaryString(key));
    if (span === undefined || previous === undefined || revision > Math.min(last, span.last)) return;
    const isOpen = last === Infinity;
    const original = (span.original ??= previous.value);
    if (current === undefined || (isOpen && isRevert(original, previous.value, current.value))) span.last = revision;
    if (current !== undefined && isTerminating(current.value)) span.first = Math.min(span.first, revision);
    // An encrypted container does not show its beginning. A single revision is one request, and no termination.
    if (isOpaque(previous.value) && (isOpen || (current === undefined && first < last))) span.first = first;
  }

  /** The spans of the containers that have this object. `root` contains its key. */
  around(root: Uint8Array, key: Uint8Array): Readonly<ContainerSpan>[] {
    const object = parseKey(key, root);
    const containers = object === undefined ? [] : containersOf(object);
    return containers.flatMap((each) => this.#byKey.get(toBinaryString(containerKey(this.#root, each))) ?? []);
  }
}

/** Only an undo writes the same ciphertext again. */
function isRevert(original: Uint8Array, previous: Uint8Array, current: Uint8Array): boolean {
  if (isOpaque(current)) return equalBytes(current, original) && !equalBytes(current, previous);
  return isTerminating(previous) && !isTerminating(current);
}
