/** Undoes accidents in a real Kubernetes control plane under another --etcd-prefix, by following what undo prints. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { DeletionList } from '#tools/cli/undo/list-deletions.ts';
import type { PlanReport } from '#tools/cli/undo/plan-report.ts';
import { ControlPlane, CONTROL_PLANE } from '../../support/control-plane.ts';
import { lacks } from '../../support/needs.ts';
import { quorateOutput, runQuorate } from '../../support/run-subcommand.ts';
import { Target } from '../../support/target.ts';

const ROOT = '/hosted/one';
const OPTIONS = { timeout: 600_000 };
const SURVIVAL_MS = 120_000;
const TEAMS = Array.from({ length: 25 }, (_, i) => `team-${i}`);
const STATE =
  '--no-headers -o=custom-columns=:metadata.name,:metadata.uid,:metadata.deletionTimestamp,:status.phase,:data';
const PHASES = '-o=jsonpath={.items[*].status.phase}';
const PODS = {
  selector: { matchLabels: { app: 'a' } },
  template: { metadata: { labels: { app: 'a' } }, spec: { containers: [{ name: 'a', image: 'a' }] } },
};
const DEFINITION = object('apiextensions.k8s.io/v1 CustomResourceDefinition widgets.example.com', {
  group: 'example.com',
  scope: 'Namespaced',
  names: { plural: 'widgets', kind: 'Widget' },
  versions: [{ name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } }],
});

let target: Target;
let plane: ControlPlane;
/** What each kubectl command printed before the accidents. */
const recorded = new Map<string, string>();

/** `id` is "apiVersion kind name [namespace]". */
function object(id: string, spec?: object, metadata: object = {}): object {
  const [apiVersion, kind, name, namespace] = id.split(' ');
  return { apiVersion, kind, metadata: { name, namespace, ...metadata }, spec };
}

function useControlPlane(isEncrypted: boolean): void {
  beforeAll(async () => {
    recorded.clear();
    plane = new ControlPlane();
    target = await Target.start('quorate');
    await plane.start(target.server.endpoint, ROOT, isEncrypted);
    await plane.create(DEFINITION);
    await plane.waitFor('get widgets', '');
    await plane.create(...Array.from({ length: 15 }, (_, i) => object(`example.com/v1 Widget w${i}`)));
  }, OPTIONS.timeout);
  afterAll(async () => {
    await plane.stop();
    await target.stop();
  });
}

/** A namespace with a StatefulSet on two retained volumes. */
async function createDatabase(namespace: string): Promise<void> {
  const storage = { accessModes: ['ReadWriteOnce'], storageClassName: namespace };
  const volume = { ...storage, capacity: { storage: '1Gi' }, persistentVolumeReclaimPolicy: 'Retain' };
  const claim = { metadata: { name: 'data' }, spec: { ...storage, resources: { requests: { storage: '1Gi' } } } };
  await plane.create(
    object(`v1 Namespace ${namespace}`),
    ...[0, 1].map((i) => object(`v1 PersistentVolume ${namespace}-${i}`, { ...volume, hostPath: { path: '/unused' } })),
    object(`apps/v1 StatefulSet db ${namespace}`, {
      ...PODS,
      replicas: 2,
      podManagementPolicy: 'Parallel',
      volumeClaimTemplates: [claim],
    }),
  );
  await plane.waitFor(`get pvc,pods -n ${namespace} ${PHASES}`, 'Bound Bound Pending Pending');
  await record(`statefulsets,pvc -n ${namespace}`, `pv ${namespace}-0 ${namespace}-1`);
}

async function record(...selections: string[]): Promise<void> {
  for (const command of selections.map((selection) => `get ${selection} ${STATE}`)) {
    recorded.set(command, await plane.kubectl(command));
    expect(recorded.get(command)).not.toBe('');
  }
}

/** The options of the rows, newest first. */
async function rows(...args: string[]): Promise<(readonly string[])[]> {
  const printed = await quorateOutput('undo', `--endpoints=${target.server.endpoint}`, '-w=json', ...args);
  return (JSON.parse(printed) as DeletionList).deletions.map(({ options }) => options).reverse();
}

/** Applies the rows, and then the commands that their plans name. Resolves to the problems. */
async function follow(list: readonly (readonly string[])[], ...args: string[]): Promise<string[]> {
  const problems: string[] = [];
  for (const options of list) {
    const { out, error } = await runQuorate(
      'undo',
      `--endpoints=${target.server.endpoint}`,
      '-w=json',
      '--apply',
      ...options,
      ...args,
    );
    expect(out, error).not.toBe('');
    const report = JSON.parse(out) as PlanReport;
    expect(report.applied?.done, error).toBe(report.steps.length);
    problems.push(...report.problems.map(({ key, reason }) => `${key}: ${reason}`));
    problems.push(...(await follow(report.related.map((related) => related.options))));
  }
  return problems;
}

async function expectRecordedState(afterMs: number): Promise<void> {
  await sleep(afterMs);
  for (const [command, printed] of recorded) expect.soft(await plane.kubectl(command), command).toBe(printed);
}

describe.skipIf(lacks(CONTROL_PLANE))('undo in a Kubernetes control plane without encryption at rest', OPTIONS, () => {
  useControlPlane(false);

  beforeAll(async () => {
    const uid = await plane.kubectl('get widget/w0 -o=jsonpath={.metadata.uid}');
    const ownerReferences = [{ apiVersion: 'example.com/v1', kind: 'Widget', name: 'w0', uid }];
    await plane.create(
      ...TEAMS.flatMap((team) => [object(`v1 Namespace ${team}`), object(`v1 ConfigMap settings ${team}`)]),
      object('v1 Secret tls', undefined, { ownerReferences }),
      object('v1 Secret revoked team-0'),
      object('v1 Node worker'),
      object('v1 Namespace web'),
      object('apps/v1 Deployment web web', PODS),
      object('v1 Service web web', { type: 'NodePort', selector: { app: 'a' }, ports: [{ port: 80 }] }),
      object('v1 Secret web web'),
    );
    for (const namespace of ['gone', 'emptied', 'running']) await createDatabase(namespace);
    // A new garbage collector knows the new type at once.
    await plane.restartControllers();
    await plane.kubectl('delete secret revoked -n team-0');
    await record('crd,widgets,namespaces,nodes', 'secrets,deployments,replicasets,services,serviceaccounts -A');
    await record('configmaps -A --field-selector=metadata.name=settings');
    await plane.kubectl('delete crd/widgets.example.com node/worker');
    await plane.kubectl('delete deployments,services,secrets --all -n web');
    await plane.kubectl('delete statefulsets,pvc --all -n emptied');
    await plane.kubectl(`delete namespace gone ${TEAMS.join(' ')}`);
    await plane.waitFor('get secrets,replicasets -A', '');
    await plane.restartControllers();
  }, OPTIONS.timeout);

  test('restores 26 namespaces, and a CRD with its objects and their Secret', async () => {
    const list = await rows();
    expect(list).toHaveLength(27);
    expect(await follow(list)).toEqual([]);
  });

  test.each([
    ['a StatefulSet and its claims', '--namespace=emptied'],
    ['all Deployments, Services and Secrets of a namespace', '--namespace=web'],
    ['a Node', `--prefix=${ROOT}/minions/`],
  ])('restores %s', async (_, scope) => {
    expect(await follow(await rows(scope))).toEqual([]);
  });

  test('takes back the deletion of a bound volume that its finalizer still holds, only with --revert-modified', async () => {
    await plane.kubectl('delete pv running-0 --wait=false');
    const list = await rows(`--prefix=${ROOT}/persistentvolumes/`);
    expect(await follow(list)).toEqual([expect.stringContaining('--revert-modified takes the deletion back')]);
    expect(await follow(list, '--revert-modified')).toEqual([]);
  });

  test('restores claims that their StatefulSet has recreated only after it is scaled to 0 and the new claims are deleted', async () => {
    const scaleDownAndDelete = async (): Promise<void> => {
      await plane.kubectl('scale statefulset/db -n running --replicas=0');
      await plane.kubectl('delete pvc --all -n running');
    };
    await scaleDownAndDelete();
    await plane.kubectl('scale statefulset/db -n running --replicas=2');
    await plane.waitFor(`get pvc -n running ${PHASES}`, 'Pending Pending');
    const list = await rows('--namespace=running');
    expect(await follow(list)).toEqual([0, 1].map(() => expect.stringContaining('scale its workload to 0')));
    await scaleDownAndDelete();
    expect(await follow(list)).toEqual([]);
    await plane.kubectl('scale statefulset/db -n running --replicas=2');
  });

  test('leaves all objects as they were before the accidents, even two minutes later', () =>
    expectRecordedState(SURVIVAL_MS));
});

describe.skipIf(lacks(CONTROL_PLANE))('undo in a Kubernetes control plane with encryption at rest', OPTIONS, () => {
  useControlPlane(true);

  test('restores a namespace with a StatefulSet, and a CRD with its objects', async () => {
    await createDatabase('gone');
    await record('crd,widgets,namespaces');
    await plane.kubectl('delete crd/widgets.example.com namespace/gone');
    await plane.restartControllers();
    expect(await follow(await rows())).toEqual([expect.stringContaining('widgets.example.com: is encrypted')]);
    await expectRecordedState(SURVIVAL_MS / 4);
  });
});
