/** The changes that `adopt` and `revert` make to the member's manifest. */
import { minorOf } from '#core/membership/versions.ts';
import { FEATURE_GATES } from '#adapters/config/feature-gates.ts';
import { findOption, isOwnOption } from '#adapters/config/options.ts';
import { backupVariables } from '../settings.ts';
import type { EtcdRelease, Original } from './adoption.ts';
import { Manifest } from './manifest.ts';
import { BACKUP_VOLUME, CREDENTIALS_ANNOTATION, CREDENTIALS_VARIABLE } from './settings.ts';

/** A day, at the usual period of 10 s. kubeadm's four minutes would restart a long conversion again and again. */
const STARTUP_FAILURES = 8640;
/** kubeadm leaves it at `new`, with which a member that has lost its data would begin an empty cluster. */
export const CLUSTER_STATE = 'initial-cluster-state';
const THRESHOLD = ['startupProbe', 'failureThreshold'];

export function withQuorate(text: string, image: string): string {
  const manifest = new Manifest(text).set(['image'], image);
  if (manifest.flags[CLUSTER_STATE] !== 'existing') manifest.setFlag(CLUSTER_STATE, 'existing');
  const { startupProbe, livenessProbe } = manifest.container;
  if (startupProbe === undefined && livenessProbe !== undefined) manifest.set(['startupProbe'], livenessProbe);
  const probe = manifest.container.startupProbe;
  if (probe !== undefined && (probe.failureThreshold ?? 0) < STARTUP_FAILURES)
    manifest.set(THRESHOLD, STARTUP_FAILURES);
  return manifest.text;
}

export function originalOf({ container: { startupProbe }, flags, variables }: Manifest): Original {
  return {
    startupProbe: startupProbe === undefined ? 'none' : { failureThreshold: startupProbe.failureThreshold },
    clusterState: flags[CLUSTER_STATE],
    variables: flags['backup-to'] ? undefined : backupVariables(variables),
  };
}

export function withEtcd(text: string, { image, version }: EtcdRelease, original: Original | undefined): string {
  const manifest = new Manifest(text).set(['image'], image);
  for (const name of ownFlags(manifest)) manifest.setFlag(name, undefined);
  manifest.setVolume(BACKUP_VOLUME, undefined).setVariable(CREDENTIALS_VARIABLE, undefined);
  // Unlike quorate, etcd would reach its peers through the backup's proxy.
  for (const name of Object.keys({ ...backupVariables(manifest.variables), ...original?.variables }))
    manifest.setVariable(name, original?.variables?.[name]);
  manifest.annotate(CREDENTIALS_ANNOTATION, undefined);
  if (manifest.words[0]?.endsWith('quorate') === true) manifest.set(['command', '0'], 'etcd');
  if (original !== undefined && original.clusterState !== 'existing')
    manifest.setFlag(CLUSTER_STATE, original.clusterState);
  const probe = original?.startupProbe;
  if (probe !== undefined && manifest.container.startupProbe?.failureThreshold === STARTUP_FAILURES) {
    if (probe === 'none') manifest.set(['startupProbe'], undefined);
    else manifest.set(THRESHOLD, probe.failureThreshold);
  }
  if (minorOf(version) < minorOf('3.6.0')) useFormerNames(manifest);
  return manifest.text;
}

/** The flags that etcd would reject. */
export function ownFlags(manifest: Manifest): string[] {
  return Object.keys(manifest.flags).filter((name) => isOwnOption(name));
}

/** For quorate's tag, `kubeadm upgrade` and `kubeadm join` write flags that etcd 3.5 knows by other names. */
function useFormerNames(manifest: Manifest): void {
  const { 'feature-gates': gates = '', ...flags } = manifest.flags;
  for (const [name, value] of Object.entries(flags)) {
    const former = findOption(name)?.spec.former?.find((each) => each.startsWith('experimental-'));
    if (former !== undefined) manifest.setFlag(former, value);
  }
  manifest.setFlag('feature-gates', undefined);
  for (const [gate, spec] of Object.entries(FEATURE_GATES)) {
    const value = new RegExp(`\\b${gate}\\s*=\\s*(\\w+)`).exec(gates)?.[1];
    if (value !== undefined && 'former' in spec) manifest.setFlag(spec.former, value);
  }
}

/** One line for each difference, for the plan. Values may be secret, so flags appear by name. */
export function differences(before: Manifest, after: Manifest): string[] {
  const names = (manifest: Manifest): string[] => manifest.words.flatMap((word) => /^--?[\w-]+/.exec(word) ?? []);
  const only = (one: Manifest, other: Manifest): string[] => names(one).filter((name) => !names(other).includes(name));
  const [old, next] = [before, after].map(({ container }) => container.startupProbe?.failureThreshold ?? 'none');
  return [
    `image: ${before.image} -> ${after.image}`,
    ...(old === next ? [] : [`startupProbe.failureThreshold: ${old} -> ${next}`]),
    ...only(before, after).map((name) => `remove ${name}`),
    ...only(after, before).map((name) => `add ${name}`),
  ];
}
