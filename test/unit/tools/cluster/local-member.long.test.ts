/** The default target of the client commands. */
import { expect, test, vi } from 'vitest';
import { withLocalMember } from '#tools/cli/client/local-member.ts';
import { acceptsConnections } from '#tools/cluster/preflight.ts';
import { DescribedCluster, voter } from './described-cluster.ts';

vi.mock('#tools/cluster/preflight.ts');

const ALL = ['cacert', 'cert', 'key', 'endpoints'];

test.for([
  ['no option', {}, {}, /./, ALL],
  ['a member that is down', {}, {}, /none/, ALL],
  ['another server at the default endpoint', {}, {}, /2379/, []],
  ['--endpoints', { endpoints: 'other:1' }, {}, /./, []],
  ['ETCDCTL_ENDPOINTS', {}, { ETCDCTL_ENDPOINTS: 'other:1' }, /./, []],
  ['a certificate for the default endpoint', {}, { ETCDCTL_CERT: 'own' }, /./, []],
  ['a certificate, and a closed default endpoint', { cert: 'own' }, {}, /2380/, ['endpoints']],
] as const)('the options that are added with %s', async ([, args, env, open, added]) => {
  const cluster = new DescribedCluster([voter(2)]).install();
  await cluster.setup('q2').certificateSteps()[0]?.run();
  vi.mocked(acceptsConnections).mockImplementation((url) => Promise.resolve(open.test(url)));
  const result = await withLocalMember(args, env, [cluster.host.layout]);
  expect(result).toMatchObject(args);
  expect(Object.keys(result).filter((name) => !(name in args))).toEqual(added);
});
