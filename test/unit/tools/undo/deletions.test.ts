import { beforeEach, describe, expect, test } from 'vitest';
import { listDeletions } from '#tools/cli/undo/list-deletions.ts';
import type { UndoContext } from '#tools/cli/undo/plan-source.ts';
import { selectionWords, undoOptions } from '#tools/cli/undo/undo-options.ts';
import { Roots } from '#core/kubernetes/roots.ts';
import { applyPlan } from '#tools/undo/apply.ts';
import { findDeletions, isBulk } from '#tools/undo/deletions.ts';
import type { Deletion } from '#tools/undo/grouping.ts';
import type { Plan } from '#tools/undo/plan.ts';
import type { Keys } from '#tools/undo/scope.ts';
import { storedObject, type StoredObject } from '../../../support/kubernetes-values.ts';
import { MemoryCluster } from '../../../support/memory-cluster.ts';
import { DEFAULT_ROOT, deletionsIn, planOn, planRow } from '../../../support/undo-requests.ts';
import { text } from '../../../support/values.ts';

const NAMESPACE = '/t/namespaces/shop';
const ACCOUNT = '/t/serviceaccounts/shop/default';
const SECRET = '/t/secrets/shop/a';
const CLAIM = '/t/persistentvolumeclaims/shop/data-db-0';
const SET = '/t/statefulsets/shop/db';
const DEFINITION = '/t/apiextensions.k8s.io/customresourcedefinitions/widgets.acme.io';
const WIDGET = '/t/acme.io/widgets/shop/w';
const DELETING = { deletionSeconds: 1_700_000_000 };

let cluster: MemoryCluster;

beforeEach(() => {
  cluster = new MemoryCluster();
});

const put = (key: string, fields: Partial<StoredObject> = {}): number =>
  cluster.put(key, storedObject({ apiVersion: 'acme.io/v1', kind: 'Thing', name: key, uid: key, ...fields }));
const encrypt = (key: string, state = 'active'): number => cluster.put(key, `k8s:enc:aesgcm:v1:k:${state}`);
const numbered = (prefix: string, count = 12): string[] => Array.from({ length: count }, (_, i) => `${prefix}${i}`);
const words = (row: Deletion): string => selectionWords(row).join(' ');
const keysOf = ({ groups }: Plan): string[] => groups.flat().map(({ key }) => text(key));
const statesOf = ({ groups }: Plan): unknown[] => groups.flat().map(({ value }) => text(value!).split(':').at(-1));

async function onlyRow(only: Partial<Keys> = {}): Promise<Deletion> {
  const rows = await deletionsIn(cluster, only);
  expect(rows.map(words)).toHaveLength(1);
  return rows[0]!;
}

function planRange(first: number): Promise<Plan> {
  const scope = { root: Buffer.from('/t/'), prefix: Buffer.from(''), namespaces: ['shop'] };
  return planOn(cluster, { scope, revision: first - 1, deletion: { first, last: cluster.revision } });
}

test('a suggested undo command can name the default --etcd-prefix explicitly', () => {
  const selection = { root: DEFAULT_ROOT, prefix: DEFAULT_ROOT, namespaces: [], selector: undefined };
  expect(selectionWords({ ...selection, namesRoot: true })).toContain('--etcd-prefix=/registry');
});

describe('the list of deletions', () => {
  test('drops the oldest deletes above its event limit, and reports how many', async () => {
    for (const key of [...numbered('a/'), 'b']) cluster.put(key, 'x');
    cluster.deleteAtOnce(...numbered('a/'));
    const first = cluster.delete('b');
    const keys = { prefix: Buffer.from(''), namespaces: [] };
    const search = { cluster, history: cluster, keys, roots: new Roots(DEFAULT_ROOT), eventsMax: 8 };
    expect(await findDeletions(search)).toMatchObject({ dropped: 12, span: { first }, deletions: [{}] });
  });

  test('under a prefix warns of dependents and finalizers that it cannot see', async () => {
    for (const key of [SET, `${SET}2`]) encrypt(key);
    cluster.delete(SET);
    const args = { prefix: '/t/statefulsets/', 'etcd-prefix': '/t' };
    const options = undoOptions(args, { out: () => {}, error: () => {} });
    const printed = await listDeletions({ args, cluster, options } as unknown as UndoContext);
    expect(printed).toMatch(/--with-dependents[^]*Encrypted objects that only a finalizer holds/);
  });

  test('does not flag leased keys, Pods or fewer than ten keys as a bulk deletion', async () => {
    const keys = [...numbered('/app/'), ...numbered('/registry/pods/shop/'), ...numbered('/few/', 9)];
    for (const key of keys) cluster.put(key, '{}');
    for (const key of numbered('/leased/')) cluster.put(key, 'x', 1n);
    cluster.delete(...keys, ...numbered('/leased/'));
    expect((await deletionsIn(cluster)).map((row) => [text(row.prefix), isBulk(row)])).toEqual([
      ['/app/', true],
      ['/registry/pods/shop/', false],
      ['/few/', false],
    ]);
  });

  test('ends a group of deletes at a range delete, a revision gap or a repeated key', async () => {
    for (const key of numbered('a/', 8)) cluster.put(key, 'x');
    cluster.delete('a/0');
    cluster.deleteAtOnce('a/1', 'a/2');
    cluster.delete('a/3', 'a/4');
    cluster.revision = 2000;
    cluster.delete('a/5');
    cluster.put('a/5', 'y');
    cluster.delete('a/5');
    expect((await deletionsIn(cluster)).map(words)).toEqual([
      '--deletion=10 --prefix=a/0 --to-revision=9',
      '--deletion=11 --prefix=a/ --to-revision=10',
      '--deletion=12-13:direct --prefix=a/ --to-revision=11',
      '--deletion=2001 --prefix=a/5 --to-revision=2000',
      '--deletion=2003 --prefix=a/5 --to-revision=2002',
    ]);
  });

  test('yields a plan that restores only the deleted keys under the searched prefix', async () => {
    for (const key of numbered('a/')) cluster.put(key, 'x');
    cluster.delete(...numbered('a/'));
    const row = await onlyRow({ prefix: Buffer.from('a/1') });
    expect(keysOf(await planRow(cluster, row))).toEqual(['a/1', 'a/10', 'a/11']);
  });
});

describe('a listed namespace deletion', () => {
  beforeEach(() => {
    for (const key of [NAMESPACE, ACCOUNT, SECRET]) put(key);
    put(NAMESPACE, DELETING);
    cluster.delete(ACCOUNT);
  });

  test('that was listed during the termination covers the rest of it, but no later deletes', async () => {
    const row = await onlyRow();
    expect((await planRow(cluster, row)).blockers).toHaveLength(1);
    expect(keysOf(await planRow(cluster, row, { revertModified: true }))).toEqual([NAMESPACE, ACCOUNT]);
    put('/other/routes/shop/a');
    const last = cluster.delete('/other/routes/shop/a', SECRET, NAMESPACE);
    expect((await planRow(cluster, row)).related).toMatchObject([{ selector: { last } }]);
    put(CLAIM);
    cluster.delete(CLAIM);
    expect(keysOf(await planRow(cluster, row))).toEqual([NAMESPACE, ACCOUNT, SECRET]);
  });

  test.each([0, 1])('cannot be planned if its beginning is compacted (%i later deletes)', async (later) => {
    cluster.compactRevision = cluster.delete(SECRET) - later;
    cluster.delete(NAMESPACE);
    const row = await onlyRow();
    await expect(planRow(cluster, row)).rejects.toThrow('compacted');
    cluster.compactRevision = 0;
    expect(keysOf(await planRow(cluster, row))).toEqual([NAMESPACE, ACCOUNT, SECRET]);
  });

  test('is refused if the history ends before the termination finished', async () => {
    const row = await onlyRow();
    await expect(planRow(new MemoryCluster(), row, { history: cluster })).rejects.toThrow('undo without --deletion');
  });

  test("does not count Events and excluded keys towards the plan's size limit", async () => {
    const keys = [...numbered('/t/events/shop/'), ...numbered('/t/configmaps/shop/')];
    for (const key of keys) put(key);
    cluster.delete(...keys, NAMESPACE);
    const plan = await planRow(cluster, await onlyRow(), {
      planBytesMax: 5000,
      excluded: [Buffer.from('/t/configmaps/')],
    });
    expect(Object.fromEntries(plan.skipped)).toEqual({ event: 12, excluded: 12 });
  });

  test('restores the entire namespace even if the search covered only part of it', async () => {
    cluster.delete(SECRET, NAMESPACE);
    const row = await onlyRow({ prefix: Buffer.from(NAMESPACE) });
    expect(keysOf(await planRow(cluster, row))).toEqual([NAMESPACE, ACCOUNT, SECRET]);
  });
});

test.each([false, true])(
  'a listed unfinished deletion excludes deletes made after it was reverted (encrypted: %s)',
  async (isEncrypted) => {
    for (const key of [NAMESPACE, ACCOUNT, SECRET]) (isEncrypted ? encrypt : put)(key);
    if (isEncrypted) encrypt(NAMESPACE, 'terminating');
    else put(NAMESPACE, DELETING);
    cluster.delete(ACCOUNT);
    const row = await onlyRow();
    await applyPlan(cluster, (await planRow(cluster, row, { revertModified: true })).groups);
    cluster.delete(SECRET);
    expect(keysOf(await planRow(cluster, row, { revertModified: true }))).toEqual([]);
  },
);

describe('undo on an encrypted store', () => {
  test.each([false, true])(
    "of a revision range keeps a Secret's update, reverts a claim's, and warns (the namespace terminates later: %s)",
    async (terminates) => {
      put(NAMESPACE);
      for (const key of [CLAIM, SECRET]) encrypt(key);
      encrypt(CLAIM, 'terminating');
      const first = encrypt(SECRET, 'rotated');
      cluster.delete(CLAIM);
      if (terminates) put(NAMESPACE, DELETING);
      cluster.delete(SECRET);
      const plan = await planRange(first);
      expect(statesOf(plan)).toEqual(['active', 'rotated']);
      expect(plan.warnings.join()).toContain('undo cannot check that');
    },
  );

  test('warns about a readable PersistentVolumeClaim with an encrypted owner', async () => {
    encrypt(WIDGET);
    const first = put(CLAIM, { owners: [{ kind: 'Widget', name: 'w', uid: WIDGET }] }) + 1;
    cluster.delete(WIDGET, CLAIM);
    expect((await planRange(first)).warnings.join()).toContain('before their encrypted owners');
  });

  test("restores the state before a namespace's termination, even if an object was created after it began", async () => {
    for (const key of [NAMESPACE, ACCOUNT, CLAIM, '/t/pods/shop/p']) encrypt(key);
    encrypt(NAMESPACE, 'terminating');
    const inFlight = encrypt(SECRET);
    cluster.delete('/t/pods/shop/p');
    for (const key of [NAMESPACE, CLAIM]) encrypt(key, 'terminating');
    cluster.delete(SECRET, ACCOUNT, CLAIM, NAMESPACE);
    const row = await onlyRow();
    expect(statesOf(await planRow(cluster, row))).toEqual(['active', 'active', 'active', 'active']);
    expect(statesOf(await planRow(cluster, row, { deletion: undefined }))).toEqual(['active', 'active', 'active']);
    const early = await planRow(cluster, row, { deletion: undefined, revision: inFlight });
    expect(early.problems).toMatchObject([{ reason: expect.stringContaining('may have been terminating') }]);
  });

  test('of a namespace deletion omits a Secret that was deleted between an earlier edit and the termination', async () => {
    for (const key of [NAMESPACE, ACCOUNT, SECRET, NAMESPACE]) encrypt(key);
    cluster.delete(SECRET);
    encrypt(NAMESPACE, 'terminating');
    cluster.delete(ACCOUNT, NAMESPACE);
    expect(keysOf(await planRow(cluster, (await deletionsIn(cluster))[1]!))).toEqual([NAMESPACE, ACCOUNT]);
  });

  test('lists one range delete of everything as a prefix deletion, not as a namespace termination', async () => {
    for (const key of [DEFINITION, NAMESPACE, ACCOUNT, NAMESPACE, DEFINITION, WIDGET]) encrypt(key);
    cluster.deleteAtOnce(WIDGET, DEFINITION, NAMESPACE, ACCOUNT);
    expect(words(await onlyRow())).toBe('--etcd-prefix=/t --deletion=8 --prefix=/t/ --to-revision=7');
  });

  test('restores a PersistentVolumeClaim as it was before its deletionTimestamp', async () => {
    encrypt(CLAIM);
    encrypt(CLAIM, 'terminating');
    cluster.delete(CLAIM);
    expect(statesOf(await planRow(cluster, await onlyRow()))).toEqual(['active']);
  });
});

describe('an undo plan', () => {
  beforeEach(() => {
    for (const key of [NAMESPACE, DEFINITION, WIDGET, SET, CLAIM]) put(key);
  });

  test('reverts the pending deletion of the selected object that a finalizer holds, and of no other', async () => {
    put(`${WIDGET}2`);
    put(WIDGET, DELETING);
    const row = await onlyRow({ namespaces: ['shop'] });
    put(`${WIDGET}2`, DELETING);
    expect((await planRow(cluster, row)).problems[0]!.reason).toContain('--revert-modified');
    expect(keysOf(await planRow(cluster, row, { revertModified: true }))).toEqual([WIDGET]);
  });

  test('restores an object that a finalizer held and that was deleted after it was listed', async () => {
    put(WIDGET, DELETING);
    const row = await onlyRow({ namespaces: ['shop'] });
    cluster.delete(WIDGET);
    expect(keysOf(await planRow(cluster, row))).toEqual([WIDGET]);
  });

  test('restores garbage-collected dependents in the same txn as their owner, or reports them', async () => {
    const revoked = `${SECRET}-revoked`;
    for (const key of [SECRET, revoked]) put(key, { owners: [{ kind: 'Widget', name: 'w', uid: WIDGET }] });
    put(ACCOUNT, { owners: [{ kind: 'Secret', name: 'a', uid: SECRET }] });
    cluster.delete(revoked, WIDGET, SECRET, ACCOUNT);
    const row = (await deletionsIn(cluster)).at(-1)!;
    const alone = await planRow(cluster, row, { withDependents: false });
    expect([keysOf(alone), alone.related]).toMatchObject([[WIDGET], [{ reason: 'dependents', keys: 2 }]]);
    await applyPlan(cluster, (await planRow(cluster, row)).groups);
    expect(cluster.txns).toEqual([[WIDGET, SECRET, ACCOUNT]]);
    cluster.delete(SECRET);
    expect(text((await deletionsIn(cluster)).at(-1)!.prefix)).toBe(SECRET);
  });

  test('suggests a revision range that includes the dependents of a foreground deletion', async () => {
    put(SECRET, { owners: [{ kind: 'Widget', name: 'w', uid: WIDGET }] });
    const first = put(WIDGET, DELETING);
    const last = cluster.delete(SECRET, WIDGET);
    const { warnings } = await planRow(cluster, (await deletionsIn(cluster)).at(-1)!);
    expect(warnings).toEqual([expect.stringContaining(`--deletion=${first}-${last} `)]);
    const wider = await planRange(first);
    expect([keysOf(wider), wider.warnings]).toEqual([[WIDGET, SECRET], []]);
  });

  test('reports a missing CustomResourceDefinition', async () => {
    cluster.delete(WIDGET, DEFINITION);
    const { problems } = await planRow(cluster, (await deletionsIn(cluster))[0]!);
    expect(problems.map(({ key }) => text(key))).toEqual([DEFINITION]);
  });

  test('blocks a StatefulSet until its claims are restored or excluded', async () => {
    cluster.delete(SET, CLAIM);
    const [set, claim] = (await deletionsIn(cluster)) as [Deletion, Deletion];
    expect((await planRow(cluster, set)).blockers).toEqual([expect.stringContaining('empty volumes')]);
    expect(await planRow(cluster, set, { excluded: [Buffer.from(CLAIM)] })).toMatchObject({
      blockers: [],
      warnings: [],
    });
    await applyPlan(cluster, (await planRow(cluster, claim)).groups);
    expect((await planRow(cluster, set)).blockers).toEqual([]);
  });

  test('advises restarting kube-controller-manager after it replaces an owner', async () => {
    const revision = cluster.delete(SET) - 1;
    put(SET, { uid: 'new' });
    const scope = { root: Buffer.from('/t/'), prefix: Buffer.from(SET), namespaces: [] };
    const { afterwards } = await planOn(cluster, { scope, revision, revertModified: true });
    expect(afterwards).toEqual([expect.stringContaining('Restart kube-controller-manager after')]);
  });
});
