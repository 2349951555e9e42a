/** quorate's images, built from this working tree. */
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { etcdImage } from '../../docker/support/etcd-image.ts';
import { compileFaultyDisk } from '../../support/faulty-disk.ts';
import { docker, REPO, run } from './commands.ts';

/** Earlier releases refuse a library that no Debian package owns. Without dpkg's records, they only omit it from the SBOM. */
const WITHOUT_DPKG = ['unshare', '--mount', 'sh', '-c', 'mount -t tmpfs none /var/lib/dpkg; exec "$@"', 'sh'];

/**
 * Builds a target of the Dockerfile and resolves to `tag`. The engine has no network for `npm ci`, so the files of the build stage
 * are made outside it, by the same script. `npm run docker:test` covers that stage.
 */
export async function buildImage(
  tag = 'quorate:test',
  target: 'quorate' | 'kubeadm' = 'quorate',
  tree = REPO,
): Promise<string> {
  const context = await mkdtemp(join(tmpdir(), 'quorate-image-'));
  try {
    // The image has no ld.so.conf, so it would not find libraries in another compiler's folder.
    const environment = ['LD_LIBRARY_PATH=/lib/x86_64-linux-gnu', ...(tree === REPO ? [] : WITHOUT_DPKG)];
    // The script copies the Node that runs it, and each release ships its own.
    const node = tree === REPO ? process.execPath : join(tree, 'node_modules/.bin/node');
    await run('env', [...environment, node, join(tree, 'scripts/docker/root-fs.ts'), join(context, 'rootfs')]);
    await mkdir(join(context, 'empty'));
    const dockerfile = await readFile(join(tree, 'Dockerfile'), 'utf8');
    const buildStage = /^FROM \S+ AS build\n.*?(?=^FROM )/ms;
    await writeFile(join(context, 'Dockerfile'), dockerfile.replace(buildStage, 'FROM scratch AS build\nCOPY . /\n'));
    const etcd = target === 'kubeadm' ? ['--build-arg', `ETCD_IMAGE=${await etcdImage()}`] : [];
    await run('env', [
      'DOCKER_BUILDKIT=0',
      'docker',
      'build',
      '--quiet',
      '--target',
      target,
      ...etcd,
      '--tag',
      tag,
      context,
    ]);
    return tag;
  } finally {
    await rm(context, { recursive: true });
  }
}

/** Builds the image with test/support/faulty-disk.c preloaded, for the data directories in `root`. */
export async function buildFaultyDiskImage(root: string): Promise<string> {
  const tag = 'quorate:faulty-disk';
  const context = await mkdtemp(join(tmpdir(), 'quorate-image-'));
  try {
    // The image has this machine's libc.
    compileFaultyDisk(join(context, 'disk.so'));
    const dockerfile = `FROM ${await buildImage()}\nCOPY disk.so /\nENV LD_PRELOAD=/disk.so FAULTY_DISK=${root}\n`;
    await writeFile(join(context, 'Dockerfile'), dockerfile);
    await run('env', ['DOCKER_BUILDKIT=0', 'docker', 'build', '--quiet', '--tag', tag, context]);
    return tag;
  } finally {
    await rm(context, { recursive: true });
  }
}

/** Copies an image of the engine to nodes, in place of a registry. `as`: the name that pods use. */
export async function loadImage(nodes: readonly string[], image: string, as = image): Promise<void> {
  await docker('tag', image, as);
  const script = 'docker save "$1" | docker exec -i "$2" ctr -n k8s.io images import -';
  await Promise.all(nodes.map((node) => run('bash', ['-o', 'pipefail', '-c', script, 'bash', as, node])));
}
