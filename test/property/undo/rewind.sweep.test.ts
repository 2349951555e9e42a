/** Rewinds one of two tenants after random changes. The model is a copy of the store, and any problem is a needless refusal. */
import { describe, expect, test } from 'vitest';
import { SeededRandom } from '#core/base/random.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { applyPlan } from '#tools/undo/apply.ts';
import type { Plan } from '#tools/undo/plan.ts';
import { field, message, storedObject, type StoredObject } from '../../support/kubernetes-values.ts';
import { MemoryCluster } from '../../support/memory-cluster.ts';
import { campaignSeed, sampleSize } from '../../support/test-length.ts';
import { planOn } from '../../support/undo-requests.ts';
import { text } from '../../support/values.ts';

const ROOT = '/tenants/a/';
const root = utf8Encode(ROOT);
const TYPES = ['configmaps', 'deployments', 'leases', 'example.com/widgets', 'services/specs'];
const PATHS = ['x', 'y'].flatMap((namespace) => [
  `namespaces/${namespace}`,
  ...TYPES.map((type) => `${type}/${namespace}/one`),
]);

function put(cluster: MemoryCluster, key: string, fields: Partial<StoredObject> = {}): number {
  const labels = { revision: String(cluster.revision) };
  return cluster.put(key, storedObject({ apiVersion: 'v1', kind: 'Thing', name: key, uid: key, labels, ...fields }));
}

function rewind(cluster: MemoryCluster, revision: number, excluded: Uint8Array[] = []): Promise<Plan> {
  const scope = { root, prefix: root, namespaces: [] };
  return planOn(cluster, { scope, revision, excluded, isRewind: true, revertModified: true, removeNewer: true });
}

const stateOf = ({ kvs }: MemoryCluster): Map<string, string> =>
  new Map(kvs.map(({ key, value }) => [text(key), Buffer.from(value).toString('hex')]));

async function checkSeed(seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const cluster = new MemoryCluster();
  const change = (): void => {
    for (let i = 0; i < 30; i++) {
      const key = (random.below(4) === 0 ? '/tenants/a2/' : ROOT) + (PATHS[random.below(PATHS.length)] ?? '');
      const kind = random.below(4);
      if (kind === 0) cluster.delete(key);
      else put(cluster, key, kind === 1 ? { deletionSeconds: 1_700_000_000 } : {});
    }
  };
  put(cluster, `${ROOT}namespaces/default`);
  change();
  const [earlier, revision] = [stateOf(cluster), cluster.revision];
  change();
  cluster.compactRevision = revision;
  const later = stateOf(cluster);
  const plan = await rewind(cluster, revision);
  expect([...plan.problems, ...plan.blockers]).toEqual([]);
  expect(
    plan.groups
      .flat()
      .map(({ action }) => action)
      .join(),
    'removals come first',
  ).not.toMatch(/re(?:create|vert),remove/);
  expect(await applyPlan(cluster, plan.groups)).toMatchObject({ problems: [], error: undefined });
  const result = stateOf(cluster);
  for (const key of new Set([...earlier.keys(), ...later.keys(), ...result.keys()])) {
    const [, namespace] = /\/leases\/(\w+)\//.exec(key) ?? [];
    const isHeld =
      namespace !== undefined && later.has(key) && (earlier.has(key) || earlier.has(`${ROOT}namespaces/${namespace}`));
    expect(result.get(key), key).toBe((isHeld || !key.startsWith(ROOT) ? later : earlier).get(key));
  }
  expect((await rewind(cluster, revision)).groups).toEqual([]);
}

test("a rewind restores the tenant's exact state, except its live Leases, and changes no other tenant", async () => {
  const first = campaignSeed('rewind', 1_112_001);
  for (let seed = first; seed < first + sampleSize(400); seed++) {
    await checkSeed(seed).catch((error: unknown) => {
      throw new Error(`seed ${seed} failed`, { cause: error });
    });
  }
});

test('a rewind names the holders of renewed Leases, but no kubelet or API server', async () => {
  const cluster = new MemoryCluster();
  put(cluster, `${ROOT}leases/x/abandoned`);
  const revision = put(cluster, `${ROOT}namespaces/x`);
  for (const path of ['kube-node-lease/n', 'kube-system/apiserver-1', 'kube-system/kube-controller-manager', 'x/op'])
    put(cluster, `${ROOT}leases/${path}`, { rest: message(2, field(1, 'pod\n1')) });
  const { controllers } = await rewind(cluster, revision);
  expect(controllers).toEqual([
    'kube-controller-manager',
    expect.stringMatching(/^the holder of Lease x\/op \(pod.+1\)$/),
  ]);
});

test('a rewind gives a Service back the address that a newer one has taken', async () => {
  const cluster = new MemoryCluster();
  const address = { rest: message(2, field(3, '10.96.0.5')) };
  const revision = put(cluster, `${ROOT}services/specs/x/old`, address);
  cluster.delete(`${ROOT}services/specs/x/old`);
  put(cluster, `${ROOT}services/specs/x/new`, address);
  const { groups, problems } = await rewind(cluster, revision);
  expect([groups.flat().map(({ action }) => action), problems]).toEqual([['remove', 'recreate'], []]);
});

test('a rewind keeps the volume of a claim that was created again, and warns of the others that it removes', async () => {
  const cluster = new MemoryCluster();
  const claim = `${ROOT}persistentvolumeclaims/x/data`;
  const revision = put(cluster, claim);
  cluster.delete(claim);
  put(cluster, claim, { uid: 'second' });
  for (const name of ['data', 'other'])
    put(cluster, `${ROOT}persistentvolumes/${name}`, { rest: message(2, message(4, field(2, 'x'), field(3, name))) });
  const { groups, skipped, afterwards } = await rewind(cluster, revision);
  expect(groups.flat().map(({ key }) => text(key))).toEqual([`${ROOT}persistentvolumes/other`]);
  expect(skipped.get('boundVolume')).toBe(1);
  expect(afterwards).toEqual([expect.stringContaining('Delete the storage')]);
});

test.each([true, false])(
  'a rewind keeps an encrypted volume only if a claim was created again: %s',
  async (isAgain) => {
    const cluster = new MemoryCluster();
    const encrypt = (key: string): number => cluster.put(key, utf8Encode(`k8s:enc:aesgcm:v1:k:${cluster.revision}`));
    const [claim, volume] = [`${ROOT}persistentvolumeclaims/x/data`, `${ROOT}persistentvolumes/data`];
    const revision = encrypt(claim);
    if (isAgain) cluster.delete(claim);
    for (const key of [claim, volume]) encrypt(key);
    const { groups } = await rewind(cluster, revision);
    expect(groups.flat().map(({ key }) => text(key))).toEqual(isAgain ? [] : [volume, claim]);
  },
);

test('a rewind keeps the volume of an excluded claim', async () => {
  const cluster = new MemoryCluster();
  const revision = put(cluster, `${ROOT}namespaces/x`);
  put(cluster, `${ROOT}persistentvolumeclaims/x/data`);
  put(cluster, `${ROOT}persistentvolumes/data`, { rest: message(2, message(4, field(2, 'x'), field(3, 'data'))) });
  const { groups, afterwards } = await rewind(cluster, revision, [utf8Encode(`${ROOT}persistentvolumeclaims/`)]);
  expect([groups.flat().map(({ key }) => text(key)), afterwards]).toEqual([[], []]);
});

test('a rewind refuses a revision at which the tenant had no keys', async () => {
  const cluster = new MemoryCluster();
  put(cluster, `${ROOT}namespaces/x`);
  await expect(rewind(cluster, 1)).rejects.toThrow('no such keys existed');
});

test.each([
  ['Delete', 'a namespace', false],
  ['Delete', 'all but the volumes', false],
  ['Delete', 'all', true],
  ['Retain', 'a namespace', true],
  ['encrypted', 'a namespace', false],
  ['encrypted', 'all', true],
])('with the policy %s, a rewind of %s removes a newer claim: %s', async (policy, keys, isRemoved) => {
  const cluster = new MemoryCluster();
  const revision = put(cluster, `${ROOT}namespaces/x`);
  const [claim, volume] = [`${ROOT}persistentvolumeclaims/x/data`, `${ROOT}persistentvolumes/disk`];
  put(cluster, claim, { rest: message(2, field(3, 'disk')) });
  put(cluster, volume, { rest: message(2, message(4, field(2, 'x'), field(3, 'data')), field(5, policy)) });
  for (const key of policy === 'encrypted' ? [claim, volume] : []) cluster.put(key, utf8Encode('k8s:enc:aesgcm:v1:k:'));
  const scope = { root, prefix: root, namespaces: keys === 'a namespace' ? ['x'] : [] };
  const excluded = keys === 'all but the volumes' ? [utf8Encode(`${ROOT}persistentvolumes/`)] : [];
  const options = { isRewind: true, revertModified: true, removeNewer: true };
  const { groups, problems } = await planOn(cluster, { scope, revision, excluded, ...options });
  expect(groups.flat().some(({ key }) => text(key) === claim)).toBe(isRemoved);
  expect(problems.map(({ key }) => text(key))).toEqual(isRemoved ? [] : [claim]);
});

test('a plan removes a bound claim or its volume only if it also changes the other', async () => {
  const [claim, volume] = [`${ROOT}persistentvolumeclaims/x/data`, `${ROOT}persistentvolumes/disk`];
  const other = `${ROOT}persistentvolumeclaims/x/other`;
  let removals = 0;
  for (let choices = 0; choices < 2 ** 9; choices++) {
    const isChosen = (bit: number): boolean => (choices & (1 << bit)) !== 0;
    const cluster = new MemoryCluster();
    const write = (key: string, isEncrypted: boolean, rest?: Buffer): number =>
      isEncrypted
        ? cluster.put(key, utf8Encode(`k8s:enc:aesgcm:v1:k:${cluster.revision}`))
        : put(cluster, key, rest && { rest });
    if (isChosen(0)) write(claim, isChosen(2));
    if (isChosen(1)) write(volume, isChosen(3));
    const revision = write(other, isChosen(2));
    if (isChosen(4)) {
      cluster.delete(other);
      if (isChosen(2)) write(other, true);
      else put(cluster, other, { uid: 'second' });
    }
    write(claim, isChosen(2), message(2, field(3, 'disk')));
    write(volume, isChosen(3), message(2, message(4, field(2, 'x'), field(3, 'data')), field(5, 'Delete')));
    const scope = { root, prefix: root, namespaces: isChosen(5) ? ['x'] : [] };
    const excluded = [claim, volume].filter((_, i) => isChosen(6 + i)).map(utf8Encode);
    const plan = await planOn(cluster, { scope, revision, excluded, revertModified: isChosen(8), removeNewer: true });
    const actions = [claim, volume].map((key) => plan.groups.flat().find((step) => text(step.key) === key)?.action);
    if (!actions.includes('remove')) continue;
    removals++;
    expect(actions, choices.toString(2)).not.toContain(undefined);
  }
  expect(removals).toBeGreaterThan(10);
});

describe.each([false, true])(
  'with encryption %s, a plan removes neither a bound claim nor its volume',
  (isEncrypted) => {
    const [claim, volume] = [`${ROOT}persistentvolumeclaims/x/data`, `${ROOT}persistentvolumes/disk`];
    test.each([
      'the volume was created again',
      'the volume changed after the plan',
      'the claim changed after the plan',
      'the claim is outside the prefix',
    ])('if %s', async (cause) => {
      const cluster = new MemoryCluster();
      const write = (key: string, uid = key): number => {
        if (isEncrypted) return cluster.put(key, utf8Encode(`k8s:enc:aesgcm:v1:k:${cluster.revision}`));
        const spec =
          key === claim ? [field(3, 'disk')] : [message(4, field(2, 'x'), field(3, 'data')), field(5, 'Delete')];
        return put(cluster, key, { uid, rest: message(2, ...spec) });
      };
      if (cause.includes('again')) write(volume, 'first');
      const revision = put(cluster, `${ROOT}namespaces/x`);
      cluster.delete(volume);
      write(claim);
      const plannedAt = write(volume);
      if (cause.includes('changed')) write(cause.includes('claim') ? claim : volume);
      const prefix = cause.includes('outside') ? utf8Encode(`${ROOT}persistentvolumes/`) : root;
      const scope = { root, prefix, namespaces: [] };
      const { groups } = await planOn(cluster, { scope, revision, plannedAt, revertModified: true, removeNewer: true });
      expect(groups.flat().map(({ key }) => text(key))).toEqual([]);
    });
  },
);

test.each([
  ['Delete', 'second', false],
  ['Delete', 'first', true],
  ['Retain', 'second', true],
])('a rewind reverts a volume to the policy %s if its claim is now the %s: %s', async (policy, uid, isReverted) => {
  const cluster = new MemoryCluster();
  const [claim, volume] = [`${ROOT}persistentvolumeclaims/x/data`, `${ROOT}persistentvolumes/disk`];
  const bind = (claimUid: string, reclaim: string): number => {
    put(cluster, claim, { uid: claimUid, rest: message(2, field(3, 'disk')) });
    const claimRef = message(4, field(2, 'x'), field(3, 'data'), field(4, claimUid));
    return put(cluster, volume, { rest: message(2, claimRef, field(5, reclaim)) });
  };
  const revision = bind('first', policy);
  if (uid === 'second') cluster.delete(claim);
  bind(uid, 'Retain');
  const { groups, problems } = await rewind(cluster, revision);
  expect(groups.flat().some(({ key }) => text(key) === volume)).toBe(isReverted);
  expect(problems.some(({ key }) => text(key) === volume)).toBe(!isReverted);
});
