import { beforeEach, describe, expect, test } from 'vitest';
import { utf8Encode } from '#core/base/utf8.ts';
import { applyPlan } from '#tools/undo/apply.ts';
import type { Plan } from '#tools/undo/plan.ts';
import type { UndoRequest } from '#tools/undo/request.ts';
import type { Scope } from '#tools/undo/scope.ts';
import {
  compressed,
  field,
  integer,
  message,
  storedObject,
  type StoredObject,
} from '../../../support/kubernetes-values.ts';
import { MemoryCluster } from '../../../support/memory-cluster.ts';
import { deletionsIn, planOn } from '../../../support/undo-requests.ts';
import { text } from '../../../support/values.ts';

const ROOT = '/registry/';
const root = utf8Encode(ROOT);
const SHOP: Scope = { root, prefix: root, namespaces: ['shop'] };
const NAMESPACE = 'namespaces/shop';
const ACCOUNT = 'serviceaccounts/shop/default';
const DELETING = { deletionSeconds: 1_700_000_000 };

let cluster: MemoryCluster;
/** Which paths the API server encrypts. */
let encrypts: RegExp;
/** What the API server does to the other objects. */
let transform: (value: Buffer) => Buffer;

beforeEach(() => {
  cluster = new MemoryCluster();
  encrypts = /^$/;
  transform = (value) => value;
});

/** An object's UID is its path, unless `fields` has another. */
function put(path: string, fields: Partial<StoredObject> = {}): number {
  const value = storedObject({ apiVersion: 'v1', kind: 'Thing', name: path, uid: path, ...fields });
  return cluster.put(ROOT + path, encrypts.test(path) ? `k8s:enc:aescbc:v1:k:${cluster.revision}` : transform(value));
}

const remove = (...paths: string[]): number => cluster.delete(...paths.map((path) => ROOT + path));
const ownedBy = (...uids: string[]): Partial<StoredObject> => ({
  owners: uids.map((uid) => ({ kind: 'Thing', name: uid, uid, isController: true })),
});
const spec = (...fields: Buffer[]): Partial<StoredObject> => ({ rest: message(2, ...fields) });
const pathOf = ({ key }: { key: Uint8Array }): string => text(key).slice(ROOT.length);
const paths = ({ groups }: Plan): string[] => groups.flat().map(pathOf);
const problems = (made: Plan): string[] => made.problems.map((each) => `${pathOf(each)}: ${each.reason}`);

/** As the API server and the namespace controller do it. The controller first reports that it waits for the Pods. */
function deleteNamespace(...contents: string[]): void {
  put(NAMESPACE, DELETING);
  put(NAMESPACE, { ...DELETING, labels: { status: 'pods remain' } });
  remove(...contents);
  put(NAMESPACE, { ...DELETING, labels: { status: 'updated' } });
  remove(NAMESPACE);
}

function plan(revision: number, more: Partial<UndoRequest> = {}): Promise<Plan> {
  return planOn(cluster, { scope: SHOP, revision, ...more });
}

function under(path: string): { scope: Scope } {
  return { scope: { root, prefix: utf8Encode(ROOT + path), namespaces: [] } };
}

describe('undo of a namespace', () => {
  test('covers its keys of every type, and no others', async () => {
    const own = [NAMESPACE, 'configmaps/shop/a', 'services/specs/shop/a', 'example.com/widgets/shop/a'];
    const others = ['namespaces/shop2', 'configmaps/shop2/shop', 'minions/shop', 'example.com/gadgets/shop', 'health'];
    for (const path of [...own, ...others]) put(path);
    const { revision } = cluster;
    remove(...own, ...others);
    expect(paths(await plan(revision))).toEqual(own);
  });

  test.each([
    ['compressed', compressed, ['pods/shop/bare']],
    ['in an unknown encoding', (value: Buffer) => Buffer.from(value.toString('base64')), []],
  ])('restores no terminating version and no managed Pod if the objects are %s', async (_, encode, pods) => {
    transform = encode;
    const claim = 'persistentvolumeclaims/shop/data';
    for (const path of [NAMESPACE, ACCOUNT, claim, 'pods/shop/bare']) put(path);
    const before = put('pods/shop/web', ownedBy('web'));
    put(NAMESPACE, DELETING);
    const terminating = put(claim, DELETING);
    deleteNamespace(ACCOUNT, claim, 'pods/shop/bare', 'pods/shop/web');
    const made = await plan(terminating);
    expect(made.revision).toBe(before);
    expect(paths(made)).toEqual([NAMESPACE, ACCOUNT, claim, ...pods]);
  });

  describe.each([
    ['plain', /^$/],
    ['with encrypted Secrets', /^secrets/],
    ['fully encrypted', /./],
  ])('%s', (_, pattern) => {
    const contents = ['secrets/shop/a', ACCOUNT, 'configmaps/shop/a'];
    let before: number;

    beforeEach(() => {
      encrypts = pattern;
      for (const path of [NAMESPACE, ACCOUNT, NAMESPACE, 'secrets/shop/a']) put(path);
      before = put('configmaps/shop/a');
      deleteNamespace(...contents);
    });

    test('restores the state before termination began, from any later revision', async () => {
      for (let revision = before; revision < cluster.revision; revision++) {
        const made = await plan(revision);
        expect(made.revision, `from ${revision}`).toBe(before);
        expect(paths(made).slice(0, 2)).toEqual([NAMESPACE, ACCOUNT]);
        expect(paths(made).slice(2).sort()).toEqual(['configmaps/shop/a', 'secrets/shop/a']);
      }
    });

    test('goes back to the revision before termination for a prefix within the namespace too, with a warning', async () => {
      const made = await plan(before + 4, under('secrets/shop/'));
      expect(paths(made)).toEqual(['secrets/shop/a']);
      expect(made.warnings[0]).toContain(`goes back to revision ${before}`);
    });

    test('lists the deletion once, with a revision before its objects were deleted', async () => {
      const selector = { first: before + (encrypts.test(NAMESPACE) ? 2 : 1), last: cluster.revision };
      expect(await deletionsIn(cluster)).toMatchObject([{ namespaces: ['shop'], selector, events: { length: 4 } }]);
    });

    test('refuses to restore a terminating state if the earlier one is compacted', async () => {
      cluster.compactRevision = before + 4;
      await expect(plan(before + 4)).rejects.toThrow('compacted');
    });
  });

  test.each([/^$/, /./])(
    'is blocked while the namespace is still terminating, unless that is reverted too (%s)',
    async (pattern) => {
      encrypts = pattern;
      put(NAMESPACE);
      const before = put(ACCOUNT);
      put(NAMESPACE, DELETING);
      remove(ACCOUNT);
      expect((await plan(before)).blockers).toEqual([expect.stringContaining('namespace shop is still terminating')]);
      const reverting = await plan(before, { revertModified: true });
      expect([reverting.blockers, paths(reverting)]).toEqual([[], [NAMESPACE, ACCOUNT]]);
    },
  );

  test('reports that an encrypted namespace may have been terminating if its earlier history is compacted', async () => {
    encrypts = /./;
    for (const path of [NAMESPACE, ACCOUNT, NAMESPACE]) put(path);
    const revision = (cluster.compactRevision = cluster.revision);
    deleteNamespace(ACCOUNT);
    const made = await plan(revision);
    expect(paths(made)).toEqual([NAMESPACE, ACCOUNT]);
    expect(problems(made)).toEqual([expect.stringContaining('may have been terminating')]);
  });

  test('reports that an encrypted namespace may be terminating if it was modified and nothing is deleted yet', async () => {
    encrypts = /./;
    put(NAMESPACE);
    const before = put(ACCOUNT);
    put(NAMESPACE, DELETING);
    expect(problems(await plan(before))).toEqual([expect.stringContaining('check that it is not terminating')]);
  });

  test.each([false, true])(
    'fails if the namespace did not exist at the revision (--remove-newer: %s)',
    async (removeNewer) => {
      const revision = put('namespaces/other');
      put(NAMESPACE);
      await expect(plan(revision, { removeNewer })).rejects.toThrow('no such keys existed at revision 2');
    },
  );
});

describe('during undo, an object', () => {
  test('that was being deleted is restored without its deletionTimestamp, or reported if that version is compacted', async () => {
    put('secrets/shop/a');
    const original = cluster.value(`${ROOT}secrets/shop/a`)!;
    const revision = put('secrets/shop/a', DELETING);
    remove('secrets/shop/a');
    expect((await plan(revision)).groups[0]![0]!.value).toEqual(new Uint8Array(original));
    cluster.compactRevision = revision;
    const late = await plan(revision);
    expect([paths(late), problems(late)]).toEqual([[], [expect.stringContaining('was already being deleted')]]);
  });

  test('is skipped if a controller recreates it, if it is an Event, or if it has a lease', async () => {
    const objects: Record<string, Partial<StoredObject>> = {
      'services/specs/shop/web': spec(message(2, field(1, 'app'), field(2, 'web'))),
      'services/endpoints/shop/web': {},
      'services/specs/shop/manual': {},
      'services/endpoints/shop/manual': {},
      'endpointslices/shop/web-1': ownedBy('services/specs/shop/web'),
      'endpointslices/shop/manual': {},
      'pods/shop/managed': ownedBy('replicasets/shop/web'),
      'pods/shop/bare': {},
      'pods/shop/encrypted': {},
      'events/shop/e': {},
    };
    encrypts = /encrypted/;
    for (const [path, fields] of Object.entries(objects)) put(path, fields);
    const revision = cluster.put(`${ROOT}configmaps/shop/leased`, 'x', 7n);
    remove(...Object.keys(objects), 'configmaps/shop/leased');
    const made = await plan(revision);
    expect(paths(made)).toEqual([
      'services/specs/shop/web',
      'services/specs/shop/manual',
      'services/endpoints/shop/manual',
      'endpointslices/shop/manual',
      'pods/shop/bare',
    ]);
    expect(Object.fromEntries(made.skipped)).toEqual({ managed: 3, opaquePod: 1, event: 1, lease: 1 });
  });

  test('that has got a lease since the revision is not reverted', async () => {
    const revision = put('configmaps/shop/lock');
    cluster.put(`${ROOT}configmaps/shop/lock`, 'held', 7n);
    const made = await plan(revision, { revertModified: true });
    expect([paths(made), [...made.skipped]]).toEqual([[], [['lease', 1]]]);
  });

  test('that is newer is not removed if it has a lease, has a controller, or is excluded', async () => {
    const revision = put(NAMESPACE);
    cluster.put(`${ROOT}configmaps/shop/lock`, 'held', 7n);
    put('pods/shop/managed', ownedBy('replicasets/shop/web'));
    put('secrets/shop/excluded');
    put('configmaps/shop/new');
    const made = await plan(revision, { removeNewer: true, excluded: [utf8Encode(`${ROOT}secrets/`)] });
    expect(paths(made)).toEqual(['configmaps/shop/new']);
    expect(Object.fromEntries(made.skipped)).toEqual({ lease: 1, managed: 1, excluded: 1 });
  });

  test('whose deletion an earlier undo took back is not written again', async () => {
    put('configmaps/shop/a');
    const revision = put('configmaps/shop/a', DELETING);
    remove('configmaps/shop/a');
    await applyPlan(cluster, (await plan(revision)).groups);
    const again = await plan(revision, { revertModified: true });
    expect([paths(again), [...again.skipped]]).toEqual([[], [['restored', 1]]]);
  });

  test('that is the recreated root CA of a namespace is left to its controller', async () => {
    const path = 'configmaps/shop/kube-root-ca.crt';
    const revision = put(path);
    remove(path);
    put(path, { uid: 'new' });
    const made = await plan(revision);
    expect([problems(made), [...made.skipped]]).toEqual([[], [['managed', 1]]]);
  });

  test('that was restored and then updated is skipped, but a new object of the same name is reported', async () => {
    encrypts = /^secrets/;
    const all = ['configmaps/shop/a', 'secrets/shop/a', 'configmaps/shop/b', 'configmaps/shop/c', ACCOUNT];
    for (const path of all) put(path);
    const { revision } = cluster;
    remove(...all);
    put('configmaps/shop/b', { uid: 'new' });
    put(ACCOUNT, { uid: 'new' });
    await applyPlan(cluster, (await plan(revision)).groups);
    put('configmaps/shop/a', { labels: { a: 'b' } });
    put('secrets/shop/a');
    put('configmaps/shop/c', DELETING);
    const again = await plan(revision);
    expect(Object.fromEntries(again.skipped)).toEqual({ restored: 2 });
    expect(problems(again)).toEqual([
      expect.stringMatching(/shop\/b: was created again/),
      expect.stringMatching(/shop\/c: is still being deleted/),
      expect.stringMatching(/shop\/default: was created again/),
    ]);
  });

  test('that an earlier undo restored to an older version is skipped as modified, not as already restored', async () => {
    const early = put('configmaps/shop/a');
    const late = put('configmaps/shop/a', { labels: { a: 'b' } });
    remove('configmaps/shop/a');
    await applyPlan(cluster, (await plan(early)).groups);
    expect(Object.fromEntries((await plan(late)).skipped)).toEqual({ modified: 1 });
  });
});

describe('the restore order', () => {
  function create(): number {
    put('statefulsets/shop/db');
    put('secrets/shop/adopted', ownedBy('example.com/widgets/shop/w', 'statefulsets/shop/db'));
    put('persistentvolumeclaims/shop/data');
    put('example.com/widgets/shop/w');
    put('controllerrevisions/shop/db-1', ownedBy('statefulsets/shop/db'));
    put(NAMESPACE);
    return put(ACCOUNT);
  }
  const ALL = [
    NAMESPACE,
    ACCOUNT,
    'persistentvolumeclaims/shop/data',
    'statefulsets/shop/db',
    'controllerrevisions/shop/db-1',
    'example.com/widgets/shop/w',
    'secrets/shop/adopted',
  ];

  test('is the namespace, then data, then workloads, with each owner beside its dependents', async () => {
    const revision = create();
    remove(...ALL);
    const made = await plan(revision);
    expect(paths(made)).toEqual(ALL);
    expect(made.groups.map((group) => group.length)).toEqual([2, 1, 2, 2]);
    expect([made.mayHaveOwned, made.warnings]).toEqual([true, []]);
  });

  test.each([
    [/./, [0, 1, 2, 3, 6, 5, 4]],
    [/^secrets/, [0, 1, 2, 3, 4, 6, 5]],
  ])('is the creation order for encrypted values, except that claims come first (%s)', async (pattern, order) => {
    encrypts = pattern;
    const revision = create();
    remove(...ALL);
    const made = await plan(revision);
    expect(paths(made)).toEqual(order.map((at) => ALL[at]));
    expect(made.mayHaveOwned).toBe(true);
  });

  test('keeps an owner and its dependent in one txn, and handles an ownership cycle', async () => {
    const fillers = Array.from({ length: 127 }, (_, i) => `configmaps/shop/${i}`);
    const owned = {
      'deployments/shop/d': {},
      'replicasets/shop/r': ownedBy('deployments/shop/d'),
      'a/shop/a': ownedBy('a/shop/b'),
      'a/shop/b': ownedBy('a/shop/a'),
    };
    for (const path of fillers) put(path);
    for (const [path, fields] of Object.entries(owned)) put(path, fields);
    const { revision } = cluster;
    remove(...fillers, ...Object.keys(owned));
    await applyPlan(cluster, (await plan(revision)).groups);
    expect(cluster.txns).toEqual([fillers, Object.keys(owned)].map((txn) => txn.map((path) => ROOT + path)));
  });
});

describe('what undo cannot fully restore', () => {
  test('a Service whose cluster IP or node port has been reused is not written', async () => {
    const services = {
      ip: spec(field(3, '10.0.0.1')),
      port: spec(message(1, integer(5, 30080))),
      headless: spec(field(3, 'None')),
    };
    for (const [name, fields] of Object.entries(services)) put(`services/specs/shop/${name}`, fields);
    const { revision } = cluster;
    for (const [name, fields] of Object.entries(services)) {
      remove(`services/specs/shop/${name}`);
      put(`services/specs/other/${name}`, fields);
    }
    const made = await plan(revision);
    expect(paths(made)).toEqual(['services/specs/shop/headless']);
    expect(problems(made)).toEqual([
      expect.stringContaining('shop/ip: its cluster IP 10.0.0.1 now belongs to /registry/services/specs/other/ip'),
      expect.stringContaining('shop/port: its node port 30080'),
    ]);
  });

  test('a restored node port is unknown to the allocator, so the plan advises restarting kube-apiserver', async () => {
    const revision = put('services/specs/shop/web', spec(message(1, integer(5, 30080))));
    remove('services/specs/shop/web');
    expect((await plan(revision)).afterwards).toEqual([expect.stringContaining('restart one kube-apiserver')]);
  });

  test('a claim whose volume is gone is written and reported', async () => {
    put('persistentvolumes/kept', spec(field(5, 'Retain')));
    const claims = ['kept', 'gone'].map((name) => `persistentvolumeclaims/shop/${name}`);
    put(claims[0]!, spec(field(3, 'kept')));
    const revision = put(claims[1]!, spec(field(3, 'gone')));
    remove(...claims);
    const made = await plan(revision);
    expect([paths(made), problems(made)]).toEqual([
      claims,
      [expect.stringContaining('its volume gone has been deleted')],
    ]);
  });

  test('a claim whose volume has another claim is reported', async () => {
    const revision = put('persistentvolumeclaims/shop/data', spec(field(3, 'kept')));
    remove('persistentvolumeclaims/shop/data');
    put('persistentvolumes/kept', spec(message(4, field(4, 'other')), field(5, 'Retain')));
    expect(problems(await plan(revision))).toEqual([expect.stringContaining('kept now belongs to another claim')]);
  });

  test.each([/^$/, /./])('a claim that was created again is never replaced (%s)', async (pattern) => {
    encrypts = pattern;
    const claim = 'persistentvolumeclaims/shop/data';
    const revision = put(claim, spec(field(3, 'old')));
    remove(claim);
    put(claim, { uid: 'new', ...spec(field(3, 'new')) });
    for (const revertModified of [false, true]) {
      const made = await plan(revision, { revertModified });
      expect([paths(made), problems(made)]).toEqual([[], [expect.stringContaining('could delete the new volume')]]);
    }
  });

  test('undo of a prefix warns of a missing namespace and of owners outside the plan', async () => {
    const revision = put('secrets/shop/a', ownedBy('elsewhere'));
    remove('secrets/shop/a');
    expect((await plan(revision, under('secrets/'))).warnings).toEqual([
      expect.stringContaining('namespace shop does not exist'),
      expect.stringContaining('such as Thing elsewhere'),
    ]);
  });

  test('a plan beyond the memory limit is refused', async () => {
    const revision = cluster.put(`${ROOT}secrets/shop/a`, Buffer.alloc(2 ** 20));
    remove('secrets/shop/a');
    await expect(plan(revision, { planBytesMax: 2 ** 20 })).rejects.toThrow('the plan exceeds 1 MiB');
  });
});
