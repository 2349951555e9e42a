/** Checks what the restored objects need beside the plan: their namespaces, their definitions and their claims. */
import { toBinaryString } from '#core/base/bytes.ts';
import { keyText, safeText } from '#core/base/key-text.ts';
import { parseKey, REGISTRY, textOf } from '#core/kubernetes/key.ts';
import { containerKey, containersOf, containerText, NAMESPACES, type Container } from './containers.ts';
import { ifPermitted, keyAt, NOW, scan, withPrefix } from './history.ts';
import { written } from './losses.ts';
import { isOpaque } from './objects.ts';
import { applyExclusions, type UndoRequest } from './request.ts';
import { showsTermination } from './rewind.ts';
import { namespaceKey, registryKey } from './scope.ts';
import type { Findings, Step } from './step.ts';

export async function checkPrerequisites(
  request: UndoRequest,
  writes: readonly Step[],
  findings: Findings,
): Promise<void> {
  const planned = new Set(writes.map(({ key }) => toBinaryString(key)));
  const containers = writes.flatMap(({ object }) => (object === undefined ? [] : containersOf(object)));
  const check = async (what: string, run: Promise<void>): Promise<void> => {
    if (await ifPermitted(run.then(() => true))) return;
    findings.warnings.push(`${safeText(what)} cannot be checked: permission denied`);
  };
  for (const [text, container] of new Map(containers.map((each) => [containerText(each), each]))) {
    if (!planned.has(toBinaryString(containerKey(request.scope.root, container))))
      await check(text, checkContainer(request, container, findings));
  }
  const sets = written(writes, 'statefulsets').flatMap(
    ([{ action, object }]) => (action === 'recreate' && object) || [],
  );
  for (const [namespace, objects] of Map.groupBy(sets, (set) => set.namespace)) {
    const names = objects.map(({ name }) => name);
    await check(`the claims in namespace ${namespace}`, checkClaims(request, namespace, names, planned, findings));
  }
}

async function checkContainer(request: UndoRequest, container: Container, findings: Findings): Promise<void> {
  const { cluster, history, scope } = request;
  const key = containerKey(scope.root, container);
  const text = safeText(containerText(container));
  // A rewind also restores the objects that were about to be deleted, or had outlived their container.
  const wasActive = async (): Promise<boolean> =>
    (await keyAt(history, key, findings.revision)) !== undefined &&
    !(await showsTermination(history, scope.root, container, findings.revision));
  if ((await showsTermination(cluster, scope.root, container, NOW)) && (!request.isRewind || (await wasActive()))) {
    const revert =
      container.resource === NAMESPACES
        ? 'stop kube-controller-manager and use --namespace with --revert-modified'
        : 'undo its own deletion with --revert-modified';
    findings.blockers.push(
      `${text} is still terminating, and its controller would delete the objects again: wait until it is gone, or ${revert}`,
    );
  }
  const live = await keyAt(cluster, key, NOW);
  if (live !== undefined && isOpaque(live.value) && live.version > 1 && live.modRevision > findings.revision)
    findings.warnings.push(`${text} is encrypted and has changed: check that it is not terminating`);
  if (live !== undefined) return;
  if (container.resource === NAMESPACES) {
    const isHere =
      textOf(scope.root) === REGISTRY ||
      (await history.read(withPrefix(namespaceKey(scope, '')), findings.revision, 1)).length > 0;
    findings.warnings.push(
      isHere
        ? `${text} does not exist: --namespace restores it too`
        : `${text} is not stored under ${keyText(scope.root)}: check that it exists and is not terminating`,
    );
  } else if ((await keyAt(history, key, findings.revision)) !== undefined) {
    // A type that had no definition then belongs to an aggregated API server.
    const reason = 'this CustomResourceDefinition is gone, so its objects are not served: undo its deletion too';
    findings.problems.push({ key, reason });
  }
}

/** A StatefulSet names its claims <template>-<set>-<ordinal>, and creates those that are missing. */
async function checkClaims(
  request: UndoRequest,
  namespace: string,
  sets: readonly string[],
  planned: ReadonlySet<string>,
  findings: Findings,
): Promise<void> {
  const { cluster, history, scope } = request;
  const prefix = registryKey(scope, `persistentvolumeclaims/${namespace}/`);
  const starved = new Set<string>();
  for await (const { key } of scan(history, withPrefix(prefix), findings.revision)) {
    const [, stem = ''] = /^(.*)-\d+$/.exec(parseKey(key, scope.root)?.name ?? '') ?? [];
    const set = sets.find((name) => stem.endsWith(`-${name}`));
    if (set === undefined || planned.has(toBinaryString(key)) || applyExclusions(request, key, findings)) continue;
    if ((await keyAt(cluster, key, NOW)) === undefined) starved.add(set);
  }
  if (starved.size === 0) return;
  findings.blockers.push(
    `StatefulSet ${safeText([...starved].join(', '))} would start on empty volumes, because its claims under ` +
      `${keyText(prefix)} are gone: undo their deletion first, or accept that with --exclude and this prefix`,
  );
}
