/** The command line of `npm run conformance`. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';

export const USAGE = `usage: npm run conformance -- --e2e <e2e.test> [options]

  --e2e <file>           Kubernetes' e2e.test, of the nodes' version (or E2E_TEST)
  --parallel <n>         tests at a time (1); more need ginkgo beside e2e.test
  --focus <regexp>       only the tests whose names match
  --part <i/n>           only the i-th of n parts
  --out <dir>            for the results (conformance-<target>)
  --resume               run only the tests that have no result in --out
  --kill-every <s>       kill and restart one member after the other
  --target quorate|etcd  the store (quorate)
  --image <image>        a quorate image; otherwise it is built
  --etcd-image <image>   the source of etcd for --target etcd
  --node-image <image>   Kind's node image (or QUORATE_NODE_IMAGE)
  --substitutes <file>   an archive of images that replace the tests' official ones (or E2E_SUBSTITUTES)
  --keep                 keep the cluster; the next run reuses it, with its members' image
`;

export class UsageError extends Error {}

export type Options = ReturnType<typeof parseOptions>;

export function parseOptions(args: string[], env: NodeJS.ProcessEnv) {
  const text = { type: 'string' } as const;
  const { values } = parseArgs({
    args,
    options: {
      e2e: text,
      parallel: { ...text, default: '1' },
      focus: { ...text, default: '' },
      part: { ...text, default: '1/1' },
      out: text,
      resume: { type: 'boolean', default: false },
      'kill-every': text,
      target: { ...text, default: 'quorate' },
      image: text,
      'etcd-image': { ...text, default: 'gcr.io/etcd-development/etcd:v3.7.5' },
      'node-image': text,
      substitutes: text,
      keep: { type: 'boolean', default: false },
    },
  });
  // npm has changed to the repository's root.
  const pathOf = (path: string): string => resolve(env['INIT_CWD'] ?? '', path);
  const fileOf = (flag: string, path: string): string => {
    if (!existsSync(pathOf(path))) throw new UsageError(`--${flag}: ${pathOf(path)} does not exist`);
    return pathOf(path);
  };
  const { target, e2e = env['E2E_TEST'], substitutes = env['E2E_SUBSTITUTES'], 'kill-every': killEvery } = values;
  if (target !== 'quorate' && target !== 'etcd') throw new UsageError(`--target ${target}: quorate or etcd`);
  if (!e2e) throw new UsageError('--e2e is missing: docs/internals/compliance.md says where to get it');
  const [part = 0, parts = 0] = /^(\d+)\/(\d+)$/.exec(values.part)?.slice(1).map(Number) ?? [];
  if (part < 1 || part > parts) throw new UsageError(`--part ${values.part}: not a part, such as 2/4`);
  const parallel = count('parallel', values.parallel);
  return {
    target,
    e2e: fileOf('e2e', e2e),
    parallel,
    ginkgo: parallel > 1 ? fileOf('parallel', resolve(pathOf(e2e), '../ginkgo')) : undefined,
    focus: new RegExp(values.focus),
    part,
    parts,
    out: pathOf(values.out ?? `conformance-${target}`),
    resumes: values.resume,
    killEverySeconds: killEvery === undefined ? undefined : count('kill-every', killEvery),
    image: values.image,
    etcdImage: values['etcd-image'],
    nodeImage: values['node-image'] ?? env['QUORATE_NODE_IMAGE'],
    substitutes: substitutes ? fileOf('substitutes', substitutes) : undefined,
    keeps: values.keep,
  };
}

function count(flag: string, value: string): number {
  if (!/^[1-9]\d{0,5}$/.test(value)) throw new UsageError(`--${flag} ${value}: not a positive whole number`);
  return Number(value);
}
