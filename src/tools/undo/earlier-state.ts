/** The keys of an undo without a selector: the whole scope as it was at one revision. */
import { compareBytes, equalBytes } from '#core/base/bytes.ts';
import { safeText } from '#core/base/key-text.ts';
import { containerAt, containerText, NAMESPACES } from './containers.ts';
import { ifPermitted, merged, NOW, singleKey } from './history.ts';
import { isTerminating } from './objects.ts';
import type { UndoRequest } from './request.ts';
import { revisionBeforeTermination } from './rewind.ts';
import { namespaceKey, namespaceOfPrefix, scanScope, type Scope } from './scope.ts';
import type { Findings, Pair } from './step.ts';

export async function* statePairs(request: UndoRequest, findings: Findings): AsyncGenerator<Pair> {
  const { cluster, scope, roots } = request;
  const scopes =
    scope.namespaces.length === 0 ? [scope] : scope.namespaces.map((name) => ({ ...scope, namespaces: [name] }));
  for (const part of scopes) {
    const [name] = part.namespaces;
    const revision = await revisionFor(request, name ?? namespaceOfPrefix(scope, scope.prefix), findings);
    let isEmpty = true;
    for await (const pair of pairsOf(request, part, revision)) {
      isEmpty &&= pair.earlier === undefined;
      if (!request.isRewind) warnIfTerminating(scope, pair, findings);
      yield pair;
    }
    // Removing a namespace's keys would bypass its finalizers, and leave its Pods behind.
    if (isEmpty && (!request.removeNewer || request.isRewind || name !== undefined)) {
      const advice = name === undefined ? 'check the name' : `check the name ${name} and --etcd-prefix`;
      throw new Error(
        `no such keys existed at revision ${revision}: ${advice}, or choose a revision before the deletion`,
      );
    }
    if (name === undefined) continue;
    for (const root of roots.all.filter((other) => !equalBytes(other, scope.root))) {
      // A root that has this namespace now is another cluster's.
      const namespace = await ifPermitted(cluster.read(singleKey(namespaceKey({ root }, name)), NOW, 1));
      if (namespace?.length === 0) yield* pairsOf(request, { ...part, root }, revision);
    }
  }
}

async function revisionFor(request: UndoRequest, name: string | undefined, findings: Findings): Promise<number> {
  const { history, scope, revision: requested } = request;
  if (name === undefined || request.isRewind) return requested;
  const { revision, isProven } = await revisionBeforeTermination(
    history,
    scope.root,
    { resource: NAMESPACES, name },
    requested,
  );
  if (!isProven) findings.unproven.push(namespaceKey(scope, name));
  if (revision !== requested) {
    findings.revision = Math.min(findings.revision, revision);
    findings.warnings.push(
      `namespace ${safeText(name)} was or may have been terminating at revision ${requested}, so its plan goes back to ` +
        `revision ${revision}, and omits what was written in between`,
    );
  }
  return revision;
}

async function* pairsOf({ history, cluster }: UndoRequest, scope: Scope, revision: number): AsyncGenerator<Pair> {
  const states = [scanScope(history, scope, revision), scanScope(cluster, scope, NOW)] as const;
  for await (const [earlier, live] of merged(...states, (a, b) => compareBytes(a.key, b.key))) {
    yield { earlier, live, revision };
  }
}

function warnIfTerminating({ root }: Scope, { earlier, revision }: Pair, findings: Findings): void {
  const container = earlier && containerAt(root, earlier.key);
  if (earlier === undefined || container === undefined || !isTerminating(earlier.value)) return;
  findings.warnings.push(
    `${safeText(containerText(container))} was terminating at revision ${revision}: the plan omits what it had lost by then`,
  );
}
