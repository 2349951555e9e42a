/** An invitation holds everything that a new member needs, including the CA's key. No message may quote it. */
import { lstatSync } from 'node:fs';
import { requireInstalled } from './config-file.ts';
import { readText, SECRET, writeFile } from './files.ts';
import { pairOf } from './host.ts';
import { locateCluster } from './identity.ts';
import { checkAddress, checkName, checkPort, extraNamesIn, type MachineChoice } from './machine.ts';
import { completeSettings, installedSettings, mergeSettings } from './settings.ts';
import type { ClusterSettings, SettingsChoice } from './settings.ts';
import { briefly, observeQuorum, retry, type Context } from './steps.ts';
import { endpointsOf } from './view.ts';
import { Authority, hostsOf } from './authority.ts';

const KIND = 'quorate-invitation-1';

export interface Invitation {
  readonly kind: typeof KIND;
  readonly clusterId: string;
  readonly endpoints: readonly string[];
  /** What it leaves open, `join` chooses on the new machine. */
  readonly machine: MachineChoice;
  readonly settings: ClusterSettings;
}

/** Changes nothing. */
export async function invite(context: Context, machine: MachineChoice, given: SettingsChoice): Promise<Invitation> {
  const { layout } = context.host;
  if (machine.name !== undefined) checkName(machine.name);
  if (machine.address !== undefined) checkAddress(machine.address);
  if (machine.port !== undefined) checkPort(machine.port);
  const installed = requireInstalled(layout);
  const choice = mergeSettings(given, installedSettings(layout, installed));
  const settings = completeSettings(choice, `copy it to ${layout.caKey}, or give --ca-key`);
  // An invitation with the wrong key would fail only on the new machine.
  // oxlint-disable-next-line no-new -- The constructor checks the key.
  new Authority(settings.caCertificates, settings.caKey);
  const { endpoints, clusterId } = await locateCluster(context);
  const view = await retry(briefly(context), () => observeQuorum(context.connect(), endpoints, clusterId));
  context.report.warn("the invitation holds the CA's key: it is a permanent root credential");
  const inherited = extraNamesIn(hostsOf(readText(pairOf(layout, 'server').cert) ?? ''), installed.machine);
  const extraNames = [...new Set([...(machine.extraNames ?? []), ...inherited].map(checkAddress))];
  if (extraNames.length > 0) context.report.say(`The new certificates will also name ${extraNames.join(', ')}.`);
  return {
    kind: KIND,
    clusterId: view.clusterId,
    endpoints: endpointsOf(view.members),
    machine: { ...machine, extraNames },
    settings,
  };
}

/** An existing file may be the last copy of other keys, or a device such as /dev/stdout. */
export function saveInvitation(path: string, invitation: Invitation): void {
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found !== undefined && !(found.isFile() && (found.size === 0 || hasKeys(path, invitation.settings))))
    throw new Error(`${path} exists, and is not an invitation with the same keys: give another --out`);
  writeFile(path, `${JSON.stringify(invitation, undefined, 2)}\n`, SECRET);
}

function hasKeys(path: string, { caKey, backupKey }: ClusterSettings): boolean {
  try {
    const { settings } = parseInvitation(readText(path) ?? '');
    // An invitation from before the cluster had a backup holds no key that the new one lacks.
    return settings.caKey === caKey && (settings.backupKey ?? backupKey) === backupKey;
  } catch {
    return false;
  }
}

export function parseInvitation(text: string): Invitation {
  let found: Partial<Invitation> | null = null;
  try {
    found = JSON.parse(text) as Partial<Invitation> | null;
  } catch {
    // The parser's message would quote the text.
  }
  const { kind, clusterId, endpoints, machine, settings } = found ?? {};
  const hasTexts = [clusterId, settings?.caCertificates, settings?.caKey].every((each) => typeof each === 'string');
  if (kind === KIND && hasTexts && Array.isArray(endpoints) && machine) return found as Invitation;
  throw new Error('this is not a complete invitation of this release: create one with `quorate invite`');
}
