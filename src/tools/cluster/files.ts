/** File operations that leave either the old or the new state when they are interrupted. */
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { codeOf, messageOf } from '#core/base/thrown.ts';
import { decodeText } from '#adapters/config/text-encoding.ts';
import { tryLockFile } from '#adapters/platform/file-lock.ts';
import { MEMBER_DIR } from '#member/bootstrap/directory/data-directory.ts';
import type { Owner } from './host.ts';

export const PUBLIC = 0o644;
export const SECRET = 0o600;

export function readBytes(path: string): Buffer | undefined {
  try {
    return fs.readFileSync(path);
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined;
    throw error;
  }
}

export function readText(path: string): string | undefined {
  const bytes = readBytes(path);
  return bytes && textOf(path, bytes);
}

/** Accepts the encodings that the server accepts in its configuration file. */
export function textOf(name: string, bytes: Uint8Array): string {
  try {
    return decodeText(bytes);
  } catch (error) {
    throw new Error(`cannot read ${name}: ${messageOf(error)}`, { cause: error });
  }
}

/** Creates missing folders as well. The modes do not depend on the umask. */
export function writeFile(path: string, content: string | Buffer, mode: number, owner?: Owner): void {
  makeDirectory(dirname(path), 0o755);
  const temporary = `${path}.tmp`;
  fs.rmSync(temporary, { force: true });
  // The folder may belong to the service's user, and an exclusive open follows no link.
  const fd = fs.openSync(temporary, 'wx', SECRET);
  try {
    fs.writeFileSync(fd, content);
    if (owner !== undefined) fs.fchownSync(fd, owner.uid, owner.gid);
    fs.fchmodSync(fd, mode);
    fs.fsyncSync(fd);
  } finally {
    fs.closeSync(fd);
  }
  rename(temporary, path);
}

/** Keeps different earlier content as `<path>.previous`. */
export function replaceFile(path: string, content: string, mode: number, owner?: Owner): void {
  const previous = readBytes(path);
  if (previous?.toString() === content) return;
  if (previous !== undefined) writeFile(`${path}.previous`, previous, SECRET);
  writeFile(path, content, mode, owner);
}

/** Returns the key in the file, which `create` supplies only if there is none. */
export function ensureKey(path: string, create: () => string | Buffer, owner?: Owner): string {
  if (!fs.existsSync(path)) writeFile(path, create(), SECRET, owner);
  return fs.readFileSync(path, 'utf8');
}

/** Leaves an existing directory as it is. */
export function makeDirectory(path: string, mode: number, owner?: Owner): void {
  if (fs.existsSync(path)) return;
  makeDirectory(dirname(path), 0o755);
  fs.mkdirSync(path, mode);
  fs.chmodSync(path, mode);
  if (owner !== undefined) fs.chownSync(path, owner.uid, owner.gid);
  sync(dirname(path));
}

export function rename(from: string, to: string): void {
  fs.renameSync(from, to);
  sync(dirname(to));
}

/** A path beside `path` for keeping its content. */
export function asidePath(path: string): string {
  return `${path}.before-${new Date().toISOString().replaceAll(/[-:.]/g, '')}`;
}

export function hasData(dataDir: string): boolean {
  return fs.existsSync(join(dataDir, MEMBER_DIR));
}

export function isFile(path: string): boolean {
  return fs.existsSync(path) && fs.statSync(path).isFile();
}

/** Makes a tree that this process has written durable, and then gives it to `owner`. */
export function chownTree(dir: string, owner: Owner | undefined): void {
  for (const path of [...pathsBelow(dir).reverse(), dir]) {
    sync(path);
    if (owner !== undefined) fs.lchownSync(path, owner.uid, owner.gid);
  }
}

/** Counts nothing while files come and go. */
export function treeBytes(dir: string): number {
  try {
    return (isFile(dir) ? [dir] : pathsBelow(dir)).reduce((sum, path) => sum + 512 * fs.lstatSync(path).blocks, 0);
  } catch {
    return 0;
  }
}

/** Returns the function that releases the lock. The kernel releases it when the process dies. */
export function lockDirectory(dir: string): () => void {
  makeDirectory(dir, 0o755);
  const fd = fs.openSync(join(dir, 'operation.lock'), 'a', SECRET);
  if (tryLockFile(fd)) return () => fs.closeSync(fd);
  fs.closeSync(fd);
  throw new Error(`another quorate command is changing ${dir}: wait until it ends`);
}

function pathsBelow(dir: string): string[] {
  return fs.readdirSync(dir, { recursive: true, encoding: 'utf8' }).map((name) => join(dir, name));
}

export function sync(path: string): void {
  const fd = fs.openSync(path, 'r');
  try {
    fs.fsyncSync(fd);
  } finally {
    fs.closeSync(fd);
  }
}
