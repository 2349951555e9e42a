/** Runs `configure`, and words its result. */
import { namingStep } from '../../cluster/certs.ts';
import { requireInstalled, storeOf } from '../../cluster/config-file.ts';
import { configure, type Configured, type ConfigureRequest } from '../../cluster/configure.ts';
import { whyApiNotReady } from '../../cluster/kubeadm/control-plane.ts';
import { isKubeadm } from '../../cluster/kubeadm/host.ts';
import { mistakenValues } from '../../cluster/mistakes.ts';
import type { Context } from '../../cluster/steps.ts';
import { text, type Args } from '../data/command-parts.ts';
import { givenSettings, locked, readInvitation, type Outcome } from './context.ts';
import { clusterToJoin, recordSettings, requireAdopted, runEndTrial, withApi } from './kubeadm.ts';

const NEXT = 'Next: `quorate configure` on each remaining machine. Then store a new invitation.';

const RESULTS: Readonly<Record<Configured['state'], string>> = {
  unchanged: 'has these settings already',
  planned: 'is unchanged, because this is a dry run',
  reissued: 'has the new names in its certificate, and needs no restart',
  stored: 'is down, and takes the new settings at its next start',
  waiting: 'runs with the new settings, and waits for a quorum',
  serving: 'serves with the new settings',
};

export async function runConfigure(context: Context, args: Args): Promise<Outcome> {
  if (args['end-trial'] === true) return runEndTrial(context, args);
  const { host } = context;
  const { name } = requireInstalled(host.layout).machine;
  const given = givenSettings(args);
  const options = storeOf(host.layout).translate(given.options);
  if (isKubeadm(host)) requireAdopted(host);
  for (const line of mistakenValues(given.options, host.layout)) context.report.warn(line);
  const request = {
    given: { ...given, options },
    invitation: 'invitation' in args ? await readInvitation(text(args, 'invitation') || '-') : undefined,
    cluster: isKubeadm(host) ? await clusterToJoin({ ...context, host }) : undefined,
    allowsDowntime: args['allow-downtime'] === true,
    isDryRun: args['dry-run'] === true,
  };
  const hadApi = isKubeadm(host) && (await whyApiNotReady(host.node)) === undefined;
  const result = await locked(context, () => configureWithNames(context, request));
  const isChanged = result.state !== 'unchanged' && result.state !== 'planned';
  const rest = isKubeadm(host)
    ? await recordSettings({ ...context, host }, Object.keys(options), result, request.cluster)
    : { lines: isChanged ? [NEXT] : [], json: {} };
  const outcome = outcomeOf(name, result, rest);
  return hadApi && result.state === 'serving' ? withApi(context, outcome) : outcome;
}

function outcomeOf(name: string, result: Configured, rest: Outcome): Outcome {
  return {
    ...rest,
    lines: [
      `${name} ${RESULTS[result.state]}.`,
      ...result.differing.map((other) => `${other.name} still differs in ${other.settings.join(', ')}.`),
      ...rest.lines,
    ],
    json: { name, ...result, ...rest.json },
  };
}

/** The certificate changes last, so that a refusal changes nothing. */
async function configureWithNames(context: Context, request: ConfigureRequest): Promise<Configured> {
  const naming = namingStep(context.host.layout, request.given.extraNames ?? []);
  const result = await configure(context, request);
  if (naming === undefined) return result;
  context.report.say(naming.name);
  if (request.isDryRun !== true) await naming.run();
  const state = result.state === 'unchanged' ? 'reissued' : result.state;
  return { ...result, state, changes: [...result.changes, naming.name] };
}
