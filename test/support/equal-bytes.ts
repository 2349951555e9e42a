/** Set-up of every test file. Without it, `toEqual` compares byte arrays element by element, at about 1 MB/s. */
import { expect } from 'vitest';

/** Decides only for equal arrays, so that a difference gets vitest's own verdict and report. */
function areEqualBytes(a: unknown, b: unknown): true | undefined {
  if (!(a instanceof Uint8Array && b instanceof Uint8Array) || a.constructor !== b.constructor) return undefined;
  return Buffer.compare(a, b) === 0 ? true : undefined;
}

// Files that share a process run their set-up again.
const REGISTERED = Symbol.for('quorate.equal-bytes');
if (!(REGISTERED in globalThis)) expect.addEqualityTesters([areEqualBytes]);
Object.assign(globalThis, { [REGISTERED]: true });
