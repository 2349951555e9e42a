/** Undo must not remove the owners of a claim that stays, if the garbage collector would then destroy its data. */
import { expect, test } from 'vitest';
import { etcdError } from '#core/base/etcd-error.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import type { Plan } from '#tools/undo/plan.ts';
import { field, message, storedObject } from '../../../support/kubernetes-values.ts';
import { MemoryCluster } from '../../../support/memory-cluster.ts';
import { DEFAULT_ROOT as root, planOn } from '../../../support/undo-requests.ts';
import { text } from '../../../support/values.ts';

const ENCRYPTED = 'k8s:enc:aesgcm:v1:k:';
const CLAIM = 'persistentvolumeclaims/x/data';
const VOLUME = 'persistentvolumes/disk';
const [OLDER, NEWER, POD] = ['statefulsets/x/older', 'statefulsets/x/newer', 'pods/x/newer'];
const DATABASE = 'example.com/databases/x/newer';
const [FLEET, NODE] = ['example.com/fleets/all', 'minions/one'];
const [INDEX, BACKUP] = ['example.com/indices/x/search', 'example.com/backups/x/newer'];
const OTHER_DATABASE = 'a.example.com/databases/x/newer';
const KINDS: Record<string, string> = {
  [OLDER]: 'StatefulSet',
  [NEWER]: 'StatefulSet',
  [POD]: 'Pod',
  [DATABASE]: 'Database',
  [FLEET]: 'Fleet',
  [NODE]: 'Node',
  [INDEX]: 'Index',
};

interface Story {
  /** The owners of the claim, and of any other object. */
  owners: Record<string, string[]>;
  policy?: string;
  volumeName?: string;
  encrypted?: string[];
  excluded?: string[];
  unreadable?: string;
  /** NEWER has replaced an object of its name. */
  isReplaced?: boolean;
}

const nameOf = (path: string): string => path.split('/').at(-1)!;

/** Rewinds to the revision at which only OLDER existed. */
function rewind(story: Story): Promise<Plan> {
  const { owners, policy = 'Delete', volumeName = 'disk', encrypted = [], unreadable } = story;
  const cluster = new MemoryCluster();
  const put = (path: string, rest?: Buffer): number => {
    const references = (owners[path] ?? []).map((uid) => ({
      uid,
      name: nameOf(uid),
      kind: KINDS[uid]!,
      apiVersion: uid.startsWith('example.com/') ? 'example.com/v1' : 'v1',
    }));
    const object = { apiVersion: 'v1', kind: 'Thing', name: nameOf(path), uid: path, owners: references, rest };
    return cluster.put(`/registry/${path}`, encrypted.includes(path) ? ENCRYPTED : storedObject(object));
  };
  const first = storedObject({ apiVersion: 'v1', kind: 'Thing', name: 'newer', uid: 'first' });
  if (story.isReplaced) cluster.put(`/registry/${NEWER}`, first);
  const revision = put(OLDER);
  if (story.isReplaced) cluster.delete(`/registry/${NEWER}`);
  for (const path of [NEWER, POD, DATABASE, FLEET, NODE, INDEX, BACKUP, OTHER_DATABASE, 'secrets/x/older']) put(path);
  put(VOLUME, message(2, field(5, policy)));
  put(CLAIM, message(2, field(3, volumeName)));
  const read = cluster.read.bind(cluster);
  cluster.read = (range, ...rest) =>
    unreadable !== undefined && text(range.key).startsWith(`/registry/${unreadable}`)
      ? Promise.reject(etcdError('PermissionDenied'))
      : read(range, ...rest);
  return planOn(cluster, {
    scope: { root, prefix: unreadable === undefined ? root : utf8Encode('/registry/statefulsets/'), namespaces: [] },
    revision,
    excluded: (story.excluded ?? [VOLUME, CLAIM]).map((path) => utf8Encode(`/registry/${path}`)),
    isRewind: unreadable === undefined,
    revertModified: true,
    removeNewer: true,
  });
}

const owned = { [CLAIM]: [NEWER] };

test.each<[string, Story, string]>([
  ['it is excluded', { owners: owned }, NEWER],
  ['it stays for its volume', { owners: owned, excluded: [VOLUME] }, NEWER],
  ['an earlier object replaces the owner', { owners: owned, isReplaced: true }, NEWER],
  ['its volume is recycled', { owners: owned, policy: 'Recycle' }, NEWER],
  [
    'an owner without a namespace lies between them',
    { owners: { [CLAIM]: [FLEET], [FLEET]: [NODE] }, excluded: [VOLUME, CLAIM, FLEET] },
    NODE,
  ],
  ['its volume is encrypted', { owners: owned, policy: 'Retain', encrypted: [VOLUME] }, NEWER],
  ['the owner is encrypted', { owners: { [CLAIM]: [DATABASE] }, encrypted: [DATABASE] }, DATABASE],
  ["the encrypted owner's plural is irregular", { owners: { [CLAIM]: [INDEX] }, encrypted: [INDEX] }, INDEX],
  [
    'an owner with an irregular plural lies between them',
    { owners: { [CLAIM]: [INDEX], [INDEX]: [NEWER] }, excluded: [VOLUME, CLAIM, INDEX] },
    NEWER,
  ],
  [
    "encrypted objects of another kind or group stay, and have the owner's name",
    {
      owners: { [CLAIM]: [DATABASE] },
      encrypted: [DATABASE, BACKUP, OTHER_DATABASE],
      excluded: [VOLUME, CLAIM, BACKUP, OTHER_DATABASE],
    },
    DATABASE,
  ],
  [
    "its owner stays, but not the owner's owner",
    { owners: { ...owned, [NEWER]: [DATABASE] }, excluded: [VOLUME, CLAIM, NEWER] },
    DATABASE,
  ],
])("the removal of a claim's owner blocks the plan if %s", async (_, story, owner) => {
  expect((await rewind(story)).blockers).toEqual([expect.stringContaining(`removes its owner /registry/${owner},`)]);
});

test.each<[string, Story]>([
  ['it has no owner', { owners: {} }],
  ['its owner is excluded', { owners: owned, excluded: [VOLUME, CLAIM, NEWER] }],
  ['one of its owners stays', { owners: { [CLAIM]: [NEWER, OLDER] } }],
  ['the plan removes it, and its volume', { owners: owned, excluded: [] }],
  ['its volume is retained', { owners: owned, policy: 'Retain' }],
  ['it is not bound', { owners: owned, volumeName: '' }],
  ["it is a Pod's ephemeral claim", { owners: { [CLAIM]: [POD] } }],
  [
    "an encrypted object of another kind has its owner's name",
    { owners: { [CLAIM]: [OLDER] }, encrypted: ['secrets/x/older'] },
  ],
  ['its owner owns itself', { owners: { [CLAIM]: [OLDER], [OLDER]: [OLDER] } }],
])('a claim does not block the plan if %s', async (_, story) => {
  const { blockers, warnings } = await rewind(story);
  expect([...blockers, ...warnings]).toEqual([]);
});

test('a user who may not read the claims cannot remove what may own them', async () => {
  const { blockers } = await rewind({ owners: owned, unreadable: 'persistentvolumeclaims/' });
  expect(blockers).toEqual([expect.stringMatching(/persistentvolumeclaims\/x\/, and permission .* is denied/)]);
});

test.each([CLAIM, NEWER])('the plan says that it cannot check the owners of the encrypted %s', async (path) => {
  const { warnings } = await rewind({ owners: owned, encrypted: [path], excluded: [VOLUME, CLAIM, NEWER] });
  expect(warnings).toEqual([expect.stringMatching(/^encryption hides the owners of 1 of the claims/)]);
});

test('the replacement of an encrypted owner does not block the plan, because the claim may name the earlier one', async () => {
  const { blockers, warnings } = await rewind({ owners: owned, encrypted: [NEWER], isReplaced: true });
  expect(blockers).toEqual([]);
  expect(warnings).toContainEqual(expect.stringMatching(/^encryption hides the owners/));
});
