/**
 * Assembles the image's file system: `node scripts/docker/root-fs.ts [--sbom] <directory> [drop-in]`. It runs in the
 * Dockerfile's build stage, after the bundle is built. It copies the Node that runs it, the shared libraries of Node and
 * its add-ons, env (for the bundle's shebang), the bundle, and the packages outside the bundle.
 *
 * --sbom adds the licences and SBOM entries of Node and of Debian's files. The Node of scripts/node must then run it.
 */
import { chmodSync, mkdirSync, readFileSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
// These load the add-ons, so that sharedLibraries() finds what they need.
import '#adapters/storage/checksums.ts';
import '#adapters/storage/lmdb/native/native.ts';
import nodeOptions from '../node-options.json' with { type: 'json' };
import { copyFile, copyProgram, describeNode, REPO } from '../release/program-files.ts';
import { describePackages } from './debian-packages.ts';
import { addDropInPaths, shellFiles } from './drop-in.ts';

const ENV = '/usr/bin/env';
/** gVisor, and Linux before 5.1, read no more of a script's first line. */
const SHEBANG_BYTES_MAX = 127;
const ROOT_USER = 'root:x:0:0:root:/:/sbin/nologin';
/** As in other images without a shell. */
const PLAIN_USER_ID = 65532;
const PLAIN_USER = `quorate:x:${PLAIN_USER_ID}:${PLAIN_USER_ID}:quorate:/var/lib/quorate:/sbin/nologin`;
const { values, positionals } = parseArgs({ options: { sbom: { type: 'boolean' } }, allowPositionals: true });
const [target, variant] = positionals;
if (target === undefined) throw new Error('usage: root-fs.ts [--sbom] <directory> [drop-in]');
const rootFs: string = target;
const isDropIn = variant === 'drop-in';

const systemFiles = [...new Set([ENV, ...sharedLibraries(), ...(isDropIn ? shellFiles() : [])])];
for (const path of systemFiles) copyFile(realpathSync(path), join(rootFs, path));
const lib = join(rootFs, 'usr/local/lib/quorate');
copyProgram(lib);
shortenShebang(join(lib, 'quorate.mjs'));
copyFile(join(REPO, 'LICENSE'), join(lib, 'LICENSE'));
copyFile(process.execPath, join(rootFs, 'usr/local/bin/node'));
if (values.sbom) describeNode(lib, join(REPO, 'scripts/node'), process.arch, describePackages(systemFiles, rootFs));
for (const name of ['quorate', 'etcd']) symlinkSync('../lib/quorate/quorate.mjs', join(rootFs, 'usr/local/bin', name));
writeSystemFiles();
if (isDropIn) addDropInPaths(rootFs);

/** Leaves out the variables of node-environment.json, which the Dockerfile sets. */
function shortenShebang(script: string): void {
  const line = `#!${ENV} -S node ${nodeOptions.join(' ')}\n`;
  if (line.length > SHEBANG_BYTES_MAX) throw new Error(`the shebang exceeds ${SHEBANG_BYTES_MAX} bytes: ${line}`);
  writeFileSync(script, readFileSync(script, 'utf8').replace(/^#!.*\n/, line));
}

/** The shared libraries that this process has loaded, including the dynamic loader. */
function sharedLibraries(): string[] {
  const report = process.report.getReport() as { readonly sharedObjects: readonly string[] };
  return report.sharedObjects.filter(
    (path) => path.startsWith('/') && !path.endsWith('.node') && !path.includes('vdso'),
  );
}

function writeSystemFiles(): void {
  const etc = join(rootFs, 'etc');
  // Node prints a complaint if this folder is missing.
  mkdirSync(join(etc, 'ssl/certs'), { recursive: true });
  writeFileSync(join(etc, 'passwd'), `${ROOT_USER}\n${PLAIN_USER}\n`);
  writeFileSync(join(etc, 'group'), `root:x:0:\nquorate:x:${PLAIN_USER_ID}:\n`);
  writeFileSync(join(etc, 'nsswitch.conf'), 'hosts: files dns\n');
  mkdirSync(join(rootFs, 'tmp'));
  chmodSync(join(rootFs, 'tmp'), 0o1777);
}
