/** The decisions of a switch, on a node in a folder. The test describes the cluster, and no member runs. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { DATABASE_FILE } from '#adapters/storage/database-files.ts';
import { lowerSoleVoter } from '#member/offline/lower-version.ts';
import { convertToEtcd } from '#member/offline/to-etcd/convert.ts';
import { shellWord } from '#core/base/shell-word.ts';
import { adopt, type Switched } from '#tools/cluster/kubeadm/adopt.ts';
import { readAdoption, updateAdoption, type Switch } from '#tools/cluster/kubeadm/adoption.ts';
import { withQuorate } from '#tools/cluster/kubeadm/edits.ts';
import { kubeadmHost } from '#tools/cluster/kubeadm/host.ts';
import type { ImageChoice } from '#tools/cluster/kubeadm/image-step.ts';
import { RELEASE_IMAGE } from '#tools/cluster/kubeadm/images.ts';
import type { NodeContext } from '#tools/cluster/kubeadm/member.ts';
import { NodeFiles } from '#tools/cluster/kubeadm/node-files.ts';
import type { MemberView } from '#tools/cluster/view.ts';
import { voter } from './described-cluster.ts';
import { Folder } from './folder.ts';

vi.mock('#member/offline/lower-version.ts', () => ({
  lowerSoleVoter: vi.fn<typeof lowerSoleVoter>(),
  settleMigration: () => true,
}));
vi.mock('#member/offline/to-etcd/convert.ts', () => ({ convertToEtcd: vi.fn<typeof convertToEtcd>() }));

const ON_ETCD = { release: 'etcd 3.6.14', etcdVersion: '3.6.14' };
const FAILED = { failure: 'it was slow' };

/** q1 after an interrupted `adopt`, with quorate's manifest and data. */
class InterruptedNode {
  readonly files: NodeFiles;
  readonly etcd: string;
  readonly quorate: string;
  readonly database: string;
  readonly log = { isCurrent: true, isFailing: false, lastLine: '', error: '' };
  readonly warnings: string[] = [];
  /** Returns the members at each observation. */
  members: () => MemberView[];
  /** What the data holds. */
  clusterVersion = '3.6.0';
  pauses = 0;

  constructor(record: Partial<Switch>, members: MemberView[]) {
    const { dir } = new Folder();
    const data = join(dir, 'data');
    const command = ['etcd', '--name=q1', `--data-dir=${data}`, '--initial-advertise-peer-urls=https://q1:2380'];
    const container = { name: 'etcd', image: 'etcd:3.6.14', command, volumeMounts: [{ name: 'd', mountPath: data }] };
    this.etcd = JSON.stringify({
      spec: { containers: [container], volumes: [{ name: 'd', hostPath: { path: data } }] },
    });
    this.quorate = withQuorate(this.etcd, RELEASE_IMAGE);
    this.members = () => members;
    this.files = new NodeFiles(join(dir, 'etc/kubernetes'));
    mkdirSync(dirname(this.files.manifestFile), { recursive: true });
    this.files.write(this.quorate);
    this.database = join(data, 'member/snap', DATABASE_FILE);
    mkdirSync(dirname(this.database), { recursive: true });
    writeFileSync(this.database, '');
    const sides = { from: { manifest: this.etcd, etcdVersion: '3.6.14' }, to: { manifest: this.quorate } };
    const rest = { isSole: members.length === 1, saved: join(dir, 'saved'), hadApi: false };
    updateAdoption(this.files, { unfinished: { command: 'adopt', ...sides, ...rest, ...record } });
    vi.mocked(lowerSoleVoter).mockResolvedValue();
    vi.mocked(convertToEtcd).mockImplementation(() => {
      rmSync(this.database, { force: true });
      return Promise.resolve({ isChanged: true, clusterVersion: this.clusterVersion, warnings: [] });
    });
  }

  get isOnEtcd(): boolean {
    return this.files.read().text === this.etcd;
  }

  adopt(allowsDowntime = false): Promise<Switched> {
    const pause = (): Promise<void> => {
      this.pauses++;
      return Promise.resolve(this.files.stop());
    };
    const observe = (): Promise<object> => {
      const held = { clusterVersion: '3.6.0', downgradeTarget: '3.6.0' };
      const members = this.members().map((each) => ({ ...each, state: each.state && { ...each.state, ...held } }));
      const hasQuorum = members.filter(({ state }) => state !== undefined).length > members.length / 2;
      return Promise.resolve({ clusterId: 'abcd', hasQuorum, members });
    };
    const context = {
      host: { ...kubeadmHost(this.files, [], 0), log: this.log, pause },
      report: { say: () => {}, note: () => {}, warn: (line: string) => void this.warnings.push(line) },
      timeoutMs: 0,
      connect: () => ({ observe, listAtPeer: () => Promise.resolve([]) }),
      maintenance: {
        hashes: (urls: string[]) => Promise.resolve(urls.map(() => ({ revision: 9, compactRevision: 2, hash: 1 }))),
      },
    };
    const choice = { image: RELEASE_IMAGE, isNamed: false } as ImageChoice;
    return adopt(context as unknown as NodeContext, { isApplied: true, allowsDowntime }, choice);
  }
}

test('a resumed return stops a member that the quorum needs only if downtime is accepted', async () => {
  const node = new InterruptedNode(FAILED, [voter(1), voter(2, 'down'), voter(3, ON_ETCD)]);
  node.members = () => [voter(1, node.isOnEtcd ? ON_ETCD : {}), voter(2, 'down'), voter(3, ON_ETCD)];
  await expect(node.adopt()).rejects.toThrow('q1 cannot stop');
  expect([node.pauses, node.isOnEtcd]).toEqual([0, false]);
  await expect(node.adopt(true)).rejects.toThrow('q1 is back on etcd');
});

test.each([
  ['q1 does not serve', [voter(1, 'down'), voter(2, ON_ETCD), voter(3, ON_ETCD)]],
  ['no other voter serves', [voter(1), voter(2, 'down'), voter(3, 'down')]],
])('the hash is not verified while %s', async (message, later) => {
  const all = [voter(1), voter(2, ON_ETCD), voter(3, ON_ETCD)];
  const node = new InterruptedNode({}, all);
  node.members = vi.fn<() => MemberView[]>(() => later).mockReturnValueOnce(all);
  await expect(node.adopt()).rejects.toThrow(message);
  node.members = () => all;
  expect(await node.adopt()).toMatchObject({ state: 'switched' });
});

test('an etcd that fails on converted data leaves the pod on quorate, also if an earlier run has converted it', async () => {
  for (const hasConverted of [false, true]) {
    const node = new InterruptedNode({ ...FAILED, hasConverted }, [voter(1, 'down')]);
    if (hasConverted) rmSync(node.database);
    node.log.isFailing = true;
    await expect(node.adopt()).rejects.toThrow(`the manifest names ${RELEASE_IMAGE}`);
    expect([node.files.read().text, node.files.isStopped]).toEqual([node.quorate, false]);
  }
});

test('an etcd that is slow, or has its own data, stays with a remedy that needs neither command', async () => {
  const slow = new InterruptedNode(FAILED, [voter(1, 'down')]);
  const file = join(readAdoption(slow.files).unfinished?.saved ?? '', 'quorate.yaml');
  await expect(slow.adopt()).rejects.toThrow(`\`cp ${shellWord(file)} ${shellWord(slow.files.manifestFile)}\``);
  expect([readFileSync(file, 'utf8'), slow.isOnEtcd]).toEqual([slow.quorate, true]);

  const untouched = new InterruptedNode(FAILED, [voter(1, 'down')]);
  rmSync(untouched.database);
  untouched.log.isFailing = true;
  await expect(untouched.adopt()).rejects.toThrow('the kubelet starts etcd by itself;');
  expect(untouched.isOnEtcd).toBe(true);
});

test.each([
  ['3.6.0', 'q1 is back on etcd'],
  ['3.7.0', "refuses the data's cluster version"],
])('if a sole member cannot run offline, the stored cluster version %s decides', async (version, message) => {
  const node = new InterruptedNode(FAILED, [voter(1, 'down')]);
  node.clusterVersion = version;
  node.members = () => [voter(1, node.isOnEtcd ? ON_ETCD : 'down')];
  vi.mocked(lowerSoleVoter).mockRejectedValue(new Error('cannot apply entry 7'));
  await expect(node.adopt()).rejects.toThrow(message);
  expect(node.isOnEtcd).toBe(version === '3.6.0');
  expect(node.warnings).toEqual(['the cluster version is not lowered: cannot apply entry 7']);
});

test('an unfinished switch does not start a member that the operator has stopped', async () => {
  const node = new InterruptedNode({}, [voter(1), voter(2), voter(3)]);
  node.files.stop();
  await expect(node.adopt()).rejects.toThrow('the member is stopped');
  expect(node.files.isStopped).toBe(true);
});

test('the record claims a stop only while the command keeps the member stopped', async () => {
  const node = new InterruptedNode(FAILED, [voter(1, 'down')]);
  const seen: unknown[] = [];
  const look = (): void => void seen.push([node.files.isStopped, readAdoption(node.files).unfinished?.hasStopped]);
  vi.mocked(lowerSoleVoter).mockImplementation(() => Promise.resolve(look()));
  node.members = () => {
    if (node.isOnEtcd) look();
    return [voter(1, node.isOnEtcd ? ON_ETCD : 'down')];
  };
  await expect(node.adopt()).rejects.toThrow('q1 is back on etcd');
  expect(seen).toEqual([
    [true, true],
    [false, false],
  ]);
});
