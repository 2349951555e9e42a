/** Writes quorate's image from the unpacked archive and this machine's libraries, in the format of `docker save`. */
import { createHash } from 'node:crypto';
import * as fs from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { makeDirectory, PUBLIC, writeFile } from '../files.ts';
import { attempt, run } from '../run-tool.ts';

export const BIN = '/usr/local/bin';
const LIB = '/usr/local/lib/quorate';
const BUNDLE = 'quorate.mjs';
const EXECUTABLE = 0o755;
/** glibc before 2.34 loads these only when it resolves a name. */
const RESOLVERS = ['libnss_files.so.2', 'libnss_dns.so.2', 'libresolv.so.2'];

/** Starts a member, which loads every add-on and library that it needs, and ends once it serves. */
const SELF_TEST = `const member = require('child_process').spawn('etcd', ['--data-dir=/tmp/self-test', '--listen-client-urls=http://127.0.0.1:2379', '--advertise-client-urls=http://127.0.0.1:2379', '--listen-peer-urls=http://127.0.0.1:2380'], { timeout: 120000 });
let log = '';
member.stderr.on('data', (text) => (log += text).includes('ready to serve client requests') && process.exit(0));
member.on('close', () => (console.error(/^\\w*Error.*/m.exec(log)?.[0] ?? log), process.exit(1)));
`;
export const SELF_TEST_COMMAND: readonly string[] = [`${BIN}/node`, `${LIB}/self-test.cjs`];

export interface ImageContent {
  readonly name: string;
  /** The archive's lib/, with Node and the bundle. */
  readonly programDir: string;
  /** Further executables, by their path in the image. */
  readonly tools: ReadonlyMap<string, string>;
}

/** Works in the folder `work`, and resolves to the path of the file there. */
export async function writeImageFile(work: string, content: ImageContent): Promise<string> {
  const variables = linkRoot(join(work, 'root'), content);
  const layer = join(work, 'layer.tar');
  run('tar', ['-chf', layer, '-C', join(work, 'root'), '.']);
  const hash = createHash('sha256');
  await pipeline(fs.createReadStream(layer), hash);
  const config = {
    os: 'linux',
    architecture: process.arch === 'x64' ? 'amd64' : process.arch,
    config: { Env: variables, Cmd: ['etcd'], WorkingDir: '/' },
    rootfs: { type: 'layers', diff_ids: [`sha256:${hash.digest('hex')}`] },
  };
  fs.writeFileSync(join(work, 'config.json'), JSON.stringify(config));
  fs.writeFileSync(
    join(work, 'manifest.json'),
    JSON.stringify([{ Config: 'config.json', RepoTags: [content.name], Layers: ['layer.tar'] }]),
  );
  const file = join(work, 'image.tar');
  run('tar', ['-cf', file, '-C', work, 'manifest.json', 'config.json', 'layer.tar']);
  fs.rmSync(layer);
  return file;
}

/** Lays the image out as symbolic links, which tar follows. Returns its variables. */
function linkRoot(root: string, { programDir, tools }: ImageContent): string[] {
  const link = (source: string, path: string): void => {
    makeDirectory(dirname(join(root, path)), EXECUTABLE);
    fs.symlinkSync(source, join(root, path));
  };
  const node = join(programDir, 'node');
  for (const name of fs.readdirSync(programDir)) if (name !== 'node') link(join(programDir, name), join(LIB, name));
  link(node, join(BIN, 'node'));
  for (const [path, file] of tools) link(file, path);
  const addons = fs.globSync('**/*.node', { cwd: programDir }).map((name) => join(programDir, name));
  const libraries = librariesOf([node, ...addons, ...tools.values()]).map((path) => {
    // The archive's own libraries are already in the image.
    if (path.startsWith(`${programDir}/`)) return join(LIB, relative(programDir, path));
    link(path, path);
    return path;
  });

  // The bundle's first line has the variables and Node's options. It needs `env -S`, which a node may lack.
  const words = fs.readFileSync(join(programDir, BUNDLE), 'utf8').split('\n', 1)[0]?.split(' ') ?? [];
  const command = JSON.stringify([...words.slice(words.indexOf('node')), join(LIB, BUNDLE)]);
  const launcher = (name: string): string =>
    `#!${BIN}/node --disable-sigusr1\nprocess.execve(process.execPath, [...${command}, ...process.argv.slice(2)], { ...process.env, QUORATE_RUN_AS: '${name}' });\n`;
  for (const name of ['etcd', 'quorate']) writeFile(join(root, BIN, name), launcher(name), EXECUTABLE);
  writeFile(join(root, LIB, 'self-test.cjs'), SELF_TEST, PUBLIC);
  writeFile(join(root, 'etc/passwd'), 'root:x:0:0:root:/:/sbin/nologin\n', PUBLIC);
  writeFile(join(root, 'etc/group'), 'root:x:0:\n', PUBLIC);
  writeFile(join(root, 'etc/nsswitch.conf'), 'hosts: files dns\n', PUBLIC);
  makeDirectory(join(root, 'tmp'), 0o1777);
  const libraryDirs = [...new Set(libraries.map(dirname))].join(':');
  return [`PATH=${BIN}:/bin`, `LD_LIBRARY_PATH=${libraryDirs}`, ...words.filter((word) => /^\w+=/.test(word))];
}

/** The dynamic loader of this process, and what it would load for these files. */
function librariesOf(files: readonly string[]): string[] {
  // A report would look up the name of each connected address.
  Object.assign(process.report, { excludeNetwork: true });
  const { sharedObjects } = process.report.getReport() as { readonly sharedObjects: readonly string[] };
  const loader = sharedObjects.find((path) => basename(path).startsWith('ld-'));
  if (loader === undefined) throw new Error('cannot find the dynamic loader: give --image or --image-file');
  const listed = files.flatMap((file) => attempt(loader, ['--list', file])?.match(/(?<==> )\/\S+/g) ?? []);
  const resolvers = listed.flatMap((path) => RESOLVERS.map((name) => join(dirname(path), name)));
  return [...new Set([loader, ...listed, ...resolvers.filter((path) => fs.existsSync(path))])];
}
