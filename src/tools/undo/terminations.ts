/**
 * Follows the containers in a history, to find when each one was terminating.
 *
 * A readable container shows that by its deletionTimestamp. For an encrypted one, the beginning is inferred:
 * - A namespace: its last update before its default ServiceAccount was deleted. Only Pods are deleted earlier.
 * - A definition: its last update but one. The API server writes the timestamp, and then a condition.
 */
import { toBinaryString } from '#core/base/bytes.ts';
import { parseKey } from '#core/kubernetes/key.ts';
import { metadataOf } from '#core/kubernetes/metadata.ts';
import { containerAt, containerKey, NAMESPACES, type Container } from './containers.ts';
import type { Change } from './history.ts';
import { isOpaque, isTerminating } from './objects.ts';

interface Beginning {
  /** 0 if the termination began before the searched history. */
  readonly first: number;
  readonly timeMs: number | undefined;
  /** Whether the container is encrypted. */
  readonly isInferred: boolean;
}

export interface Termination extends Beginning {
  readonly root: Uint8Array;
  readonly container: Container;
  /** The revision that deleted or reverted the container; Infinity if none has. */
  readonly last: number;
}

interface Followed extends Pick<Termination, 'root' | 'container'> {
  beginning?: Beginning | undefined;
  /** The last two updates of an encrypted container. */
  updates: Beginning[];
}

export class TerminationTracker {
  readonly #ended: Termination[] = [];
  /** By the container's key. */
  readonly #followed = new Map<string, Followed>();

  /** `root` contains the changed key. */
  add(root: Uint8Array, change: Change): void {
    const container = containerAt(root, change.key);
    if (container !== undefined) return this.#containerChanged(root, container, change);
    const object = parseKey(change.key, root);
    if (change.current !== undefined || object?.resource !== 'serviceaccounts' || object.name !== 'default') return;
    const key = containerKey(root, { resource: NAMESPACES, name: object.namespace });
    const namespace = this.#followed.get(toBinaryString(key));
    if (namespace !== undefined) namespace.beginning = namespace.updates.at(-1) ?? namespace.beginning;
  }

  finish(): Termination[] {
    return [...this.#ended, ...[...this.#followed.values()].flatMap((each) => terminationOf(each, Infinity))];
  }

  #containerChanged(root: Uint8Array, container: Container, change: Change): void {
    const { revision, current, previous, timeMs } = change;
    const id = toBinaryString(change.key);
    const followed = this.#followed.get(id) ?? { root, container, updates: [] };
    this.#followed.set(id, followed);
    if (previous !== undefined) followed.beginning ??= beginningOf(previous.value, 0);
    if (current !== undefined && isOpaque(current.value)) {
      const update = { first: revision, timeMs, isInferred: true };
      if (current.version > 1) followed.updates = [...followed.updates.slice(-1), update];
    } else if (current !== undefined && isTerminating(current.value)) {
      followed.beginning ??= beginningOf(current.value, revision);
    } else {
      if (current === undefined && container.resource !== NAMESPACES) followed.beginning ??= followed.updates[0];
      this.#ended.push(...terminationOf(followed, revision));
      this.#followed.delete(id);
    }
  }
}

function beginningOf(value: Uint8Array, first: number): Beginning | undefined {
  const seconds = metadataOf(value)?.deletionSeconds;
  return seconds === undefined ? undefined : { first, timeMs: seconds * 1000, isInferred: false };
}

function terminationOf({ root, container, beginning }: Followed, last: number): Termination[] {
  return beginning === undefined ? [] : [{ root, container, last, ...beginning }];
}
