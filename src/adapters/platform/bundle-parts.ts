/**
 * Loads the parts of the bundle that are needed late or never: worker scripts and large packages.
 *
 * An upgrade may remove or replace the installed files long before the restart. So every part is opened at start-up and later read
 * through its descriptor, which costs neither time nor memory for parts that are never used. A part's name contains the hash of its
 * content, so a release that is copied over this one does not change an open file either.
 *
 * Only the bundle has parts. Run from the sources, these are ordinary imports.
 */
import { fstatSync, openSync, readSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { compileFunction } from 'node:vm';
import { REAL_TIMERS } from './real-timers.ts';

interface OpenPart {
  readonly path: string;
  /** Shared by all threads, so reads must give their position. Never closed. */
  readonly fd: number;
}

/** By part name. A parameter of the program and of each worker script (scripts/build.ts), so that all threads have the same table. */
declare const quorateParts: Record<string, OpenPart>;

const packageGroups = new Map<string, unknown>();

/** `files`: the file of each part, beside the bundle. Throws if one is missing. */
export function openParts(files: Readonly<Record<string, string>>): void {
  for (const [name, file] of Object.entries(files)) {
    const path = fileURLToPath(new URL(file, import.meta.url));
    quorateParts[name] ??= { path, fd: openSync(path, 'r') };
  }
}

/** The exports of a group of packages (scripts/build/plugins.ts), which is a CommonJS module. */
export function requirePart(name: string): unknown {
  if (!packageGroups.has(name)) {
    const { path, fd } = partNamed(name);
    const module = { exports: {} };
    const parameters = ['exports', 'require', 'module', '__filename', '__dirname', ...Object.keys(REAL_TIMERS)];
    const run = compileFunction(readPart(fd), parameters, { filename: path });
    run.call(
      module.exports,
      module.exports,
      createRequire(path),
      module,
      path,
      dirname(path),
      ...Object.values(REAL_TIMERS),
    );
    packageGroups.set(name, module.exports);
  }
  return packageGroups.get(name);
}

/** A URL for `new Worker`: a short module that reads the worker's script from its descriptor and runs it. */
export function workerPartUrl(name: string): URL {
  return new URL(`data:text/javascript,${encodeURIComponent(loaderOf(name, partNamed(name).fd, quorateParts))}`);
}

/** The same module for a child process, which inherits `fd` as `childFd`, and has no other part. */
export function processPart(name: string, childFd: number): { readonly loader: string; readonly fd: number } {
  return { loader: loaderOf(name, childFd, {}), fd: partNamed(name).fd };
}

function loaderOf(name: string, fd: number, parts: typeof quorateParts): string {
  const { path } = partNamed(name);
  return `
    const { fstatSync, readSync } = process.getBuiltinModule('node:fs');
    const bytes = Buffer.alloc(fstatSync(${fd}).size);
    readSync(${fd}, bytes, 0, bytes.length, 0);
    const run = process.getBuiltinModule('node:vm').runInThisContext(bytes.toString(), ${JSON.stringify(path)});
    const url = ${JSON.stringify(import.meta.url)};
    await run(process.getBuiltinModule('node:module').createRequire(url), url, ${JSON.stringify(parts)});
    //# sourceURL=quorate:${name}`;
}

function partNamed(name: string): OpenPart {
  const part = quorateParts[name];
  if (part === undefined) throw new Error(`the bundle has no part named ${name}: add it in scripts/build.ts`);
  return part;
}

function readPart(fd: number): string {
  const bytes = Buffer.alloc(fstatSync(fd).size);
  readSync(fd, bytes, 0, bytes.length, 0);
  return bytes.toString();
}
