/** Finds what writing a Kubernetes object's key does not bring back: a Service's addresses and a volume's contents. */
import { equalBytes, toBinaryString } from '#core/base/bytes.ts';
import { keyText, safeText } from '#core/base/key-text.ts';
import { readObject } from '#core/kubernetes/fields.ts';
import { keyAt, NOW, scan, withPrefix, type Cluster } from './history.ts';
import { isOpaque, isTerminating } from './objects.ts';
import { registryKey, type Scope } from './scope.ts';
import type { Problem, Step } from './step.ts';

/**
 * The Services that must not be written, because another Service now has their cluster IP or node port. Undo bypasses
 * the API server's allocator, so nothing else would prevent the collision. A Service that the plan removes holds nothing.
 */
export async function reusedAddresses(
  cluster: Cluster,
  scope: Scope,
  steps: readonly Step[],
): Promise<Map<Step, Problem>> {
  const reused = new Map<Step, Problem>();
  const wanted = new Map(
    written(steps, 'services').flatMap(([step, value]) =>
      addressesOf(value).map((address) => [address, step] as const),
    ),
  );
  if (wanted.size === 0) return reused;
  const removed = new Set(steps.filter(({ action }) => action === 'remove').map(({ key }) => toBinaryString(key)));
  for await (const { key, value } of scan(cluster, withPrefix(registryKey(scope, 'services/specs/')), NOW)) {
    for (const address of removed.has(toBinaryString(key)) ? [] : addressesOf(value)) {
      const step = wanted.get(address);
      if (step === undefined || equalBytes(step.key, key)) continue;
      const reason = `its ${safeText(address)} now belongs to ${keyText(key)}: delete that Service and repeat the undo, or create this one anew`;
      reused.set(step, { key: step.key, reason });
    }
  }
  return reused;
}

/** Whether the steps may write addresses that the API server's allocator considers free. */
export function hasAllocations(steps: readonly Step[]): boolean {
  return written(steps, 'services').some(([, service]) => isOpaque(service) || addressesOf(service).length > 0);
}

function addressesOf(service: Uint8Array): string[] {
  const addresses = readObject(service, ({ fields }) => {
    const spec = fields.message(2, 'spec');
    const ips = [spec.text(3, 'clusterIP'), ...spec.texts(18, 'clusterIPs')];
    const ports = [
      spec.integer(12, 'healthCheckNodePort'),
      ...spec.messages(1, 'ports').map((port) => port.integer(5, 'nodePort')),
    ];
    return [
      ...ips.filter((ip) => ip !== '' && ip !== 'None').map((ip) => `cluster IP ${ip}`),
      ...ports.filter((port) => port !== 0).map((port) => `node port ${port}`),
    ];
  });
  return addresses ?? [];
}

/** The claims and volumes whose storage is gone. They are still written, so that no workload starts on an empty volume. */
export async function lostVolumes(cluster: Cluster, scope: Scope, steps: readonly Step[]): Promise<Problem[]> {
  const recreated = steps.filter(({ action }) => action === 'recreate');
  const volumes = written(recreated, 'persistentvolumes');
  const lost = volumes
    .filter(([, volume]) => isDeletedWithClaim(volume))
    .map(([{ key }]) => ({ key, reason: 'the object comes back, but its reclaim policy has deleted the contents' }));
  const restored = new Set(volumes.map(([{ object }]) => object?.name));
  for (const [{ key, object }, claim] of written(recreated, 'persistentvolumeclaims')) {
    const name = volumeNameOf(claim);
    if (name === '' || restored.has(name)) continue;
    const volume = await keyAt(cluster, registryKey(scope, `persistentvolumes/${name}`), NOW);
    if (volume !== undefined && isOpaque(volume.value))
      lost.push({
        key,
        reason: `the claim comes back, but its volume ${safeText(name)} is encrypted: check that it binds`,
      });
    const state = lossOf(volume?.value, object?.metadata?.uid);
    if (state === undefined) continue;
    lost.push({ key, reason: `the claim comes back, but not the contents: its volume ${safeText(name)} ${state}` });
  }
  return lost;
}

/** Empty if the claim is not bound, or is encrypted. */
export function volumeNameOf(claim: Uint8Array): string {
  return readObject(claim, ({ fields }) => fields.message(2, 'spec').text(3, 'volumeName')) ?? '';
}

/** Why a claim cannot have its volume back; undefined if it can. */
function lossOf(volume: Uint8Array | undefined, claimUid: string | undefined): string | undefined {
  if (volume === undefined) return 'has been deleted';
  const boundUid = readObject(volume, ({ fields }) => fields.message(2, 'spec').message(4, 'claimRef').text(4, 'uid'));
  if (boundUid !== undefined && boundUid !== '' && boundUid !== claimUid) return 'now belongs to another claim';
  return isTerminating(volume) || isDeletedWithClaim(volume) ? 'is being deleted' : undefined;
}

export function isDeletedWithClaim(volume: Uint8Array): boolean {
  const policy = readObject(volume, ({ fields }) => fields.message(2, 'spec').text(5, 'persistentVolumeReclaimPolicy'));
  return policy === 'Delete' || policy === 'Recycle';
}

/** The steps that write an object of this type, each with its value. */
export function written(steps: readonly Step[], resource: string): [Step, Uint8Array][] {
  return steps.flatMap((step): [Step, Uint8Array][] =>
    step.object?.resource === resource && step.value !== undefined ? [[step, step.value]] : [],
  );
}
