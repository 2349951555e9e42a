/**
 * Reads the files that flags name, some of which can be read only once. A pipe is empty afterwards, and an inherited
 * descriptor (`/dev/fd/3`) does not survive a restart for a repair. repair-restart.ts carries their contents across it.
 */
import { closeSync, fstatSync, openSync, readFileSync } from 'node:fs';

/** The contents that a second read would not return, by path. */
const fixed = new Map<string, Buffer>();
/** The last contents of regular files that were read through a descriptor. They may change until the restart. */
const inherited = new Map<string, Buffer>();

export function readGivenFile(path: string): Buffer {
  const known = fixed.get(path);
  if (known !== undefined) return known;
  const fd = openSync(path, 'r');
  try {
    const content = readFileSync(fd);
    if (!fstatSync(fd).isFile()) fixed.set(path, content);
    else if (isDescriptorPath(path)) inherited.set(path, content);
    return content;
  } finally {
    closeSync(fd);
  }
}

/** Whether readGivenFile() no longer looks at the path, which after a restart may name an unrelated descriptor. */
export function hasFixedContent(path: string): boolean {
  return fixed.has(path);
}

/** Standard input, output and error survive a restart. */
export function isDescriptorPath(path: string): boolean {
  return /^\/(?:dev|proc\/self)\/fd\/(?:[3-9]|\d{2,})$/.test(path);
}

export function contentsToCarry(): ReadonlyMap<string, Buffer> {
  return new Map([...inherited, ...fixed]);
}

export function setCarriedContent(path: string, content: Buffer): void {
  fixed.set(path, content);
}
