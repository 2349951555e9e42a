/** Each bug takes one of the commands' mechanisms away. The campaign's general checks must notice. */
import type { SourceMutation } from '../sim/source-mutations.ts';

type Edit = SourceMutation['edits'][number];

export interface PlantedBug extends SourceMutation {
  /** Steps that shorten the search. */
  readonly first: readonly string[];
  /** Tells its consequences from another failure. */
  readonly violation: RegExp;
}

function tools(file: string, before: string, after: string): Edit {
  return { file: `src/tools/${file}.ts`, before, after };
}

export const PLANTED_BUGS: readonly PlantedBug[] = [
  {
    name: 'trusts-the-invitation',
    first: ['configure', 'join'],
    violation: /unlike the cluster|to its own disk/,
    edits: [
      tools('cluster/join', 'this.#checkSettings(plan);', ''),
      tools('cluster/join', '() => this.#checkBackup()', ''),
    ],
  },
  {
    name: 'acts-without-identifying',
    first: ['clone', 'lose-machine', 'init-again'],
    violation: /has removed the member|an empty store|has stopped a serving member|has exited|is no serving voter/,
    edits: [
      tools('cluster/leave', 'if (reason === undefined) return', 'if (member.name === installed.machine.name) return'),
      tools('cluster/identity', 'return !host.isRunning(', 'return false && !host.isRunning('),
      tools('cluster/init', 'await checkNotDialed(machine);', ''),
    ],
  },
  {
    name: 'drops-inputs',
    first: ['init-again', 'rotate-ca'],
    violation: /is not in effect|lacks the --san|serves the client/,
    edits: [
      tools('cluster/inputs', 'if (unmet.length === 0) return;', 'return;'),
      tools('cli/cluster/context', "typeof named === 'string' && named !== '' ? named : undefined", 'undefined'),
      tools('cluster/invitation', ', ...inherited]', ']'),
      tools('cluster/rotate-ca', 'checkClients(context, phase, next);', ''),
    ],
  },
  {
    name: 'takes-the-last-writer',
    first: ['rehearsal', 'partition', 'lose-quorum', 'recover'],
    violation: /a second cluster beside the quorum|lacks \d+ of \d+ writes/,
    edits: [
      tools(
        'cli/cluster/survivors',
        "if (url === undefined || this.#listing === 'unreachable') return [];",
        'return [];',
      ),
      { file: 'src/adapters/backup/histories.ts', before: '? withData :', after: '? withData.slice(-1) :' },
      tools('cli/cluster/survivors', 'hasOutgrown(history, clusterTag, revision)', 'false'),
      tools('cli/cluster/survivors', 'if (found.commitIndex >= found.index) return', 'return'),
    ],
  },
];
