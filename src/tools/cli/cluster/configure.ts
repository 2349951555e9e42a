/** Runs `configure`, and words its result. */
import { requireInstalled } from '../../cluster/config-file.ts';
import { configure, type Configured } from '../../cluster/configure.ts';
import type { Context } from '../../cluster/steps.ts';
import { text, type Args } from '../data/command-parts.ts';
import { givenSettings, locked, readInvitation, type Outcome } from './context.ts';

const RESULTS: Readonly<Record<Configured['state'], string>> = {
  unchanged: 'has these settings already',
  planned: 'is unchanged, because this is a dry run',
  stored: 'is down, and takes the new settings at its next start',
  waiting: 'runs with the new settings, and waits for a quorum',
  serving: 'serves with the new settings',
};

export async function runConfigure(context: Context, args: Args): Promise<Outcome> {
  const { name } = requireInstalled(context.host.layout).machine;
  const request = {
    given: givenSettings(args),
    invitation: 'invitation' in args ? await readInvitation(text(args, 'invitation') || '-') : undefined,
    allowsDowntime: args['allow-downtime'] === true,
    isDryRun: args['dry-run'] === true,
  };
  const result = await locked(context, () => configure(context, request));
  const isChanged = result.state !== 'unchanged' && result.state !== 'planned';
  return {
    lines: [
      `${name} ${RESULTS[result.state]}.`,
      ...result.differing.map((other) => `${other.name} still differs in ${other.settings.join(', ')}.`),
      ...(isChanged
        ? ['Next: `quorate configure` on each remaining machine, one at a time. Then store a new invitation.']
        : []),
    ],
    json: { name, ...result },
  };
}
