/** Builds the bundle with the campaign's shell and any planted bug. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { mutated, type SourceMutation } from '../sim/source-mutations.ts';

const REPO = join(import.meta.dirname, '../..');
const ENTRY = "const { isServing } = await import('./main.ts');";
const SHELL: SourceMutation = {
  name: 'shell',
  edits: [
    {
      file: 'src/entry/program.ts',
      before: ENTRY,
      after: `if (process.argv[2] === 'shell') return (await import('../../test/operator/shell.ts')).serveCommands(); ${ENTRY}`,
    },
    {
      file: 'src/tools/cluster/destination.ts',
      before: 'run(context, settings, host.serviceUser(), [...host.program,',
      after: "(async (words) => (await import('../../../test/operator/shell.ts')).runNested(words))([",
    },
    // These timers would be most of the work in a life.
    { file: 'src/tools/cluster/steps.ts', before: 'POLL_MS = 500;', after: 'POLL_MS = 1200;' },
    { file: 'src/adapters/observability/process-metrics.ts', before: 'SAMPLE_MS = 50;', after: 'SAMPLE_MS = 1000;' },
    { file: 'src/adapters/peer/timing.ts', before: 'redialMs: 100,', after: 'redialMs: 400,' },
  ],
};

/** The edited files by their paths. Throws if an edit no longer fits the source. */
export function editedSources(mutation: SourceMutation): Map<string, string> {
  const edit = (path: string): string => mutated(mutation, path, readFileSync(path, 'utf8'));
  return new Map(mutation.edits.map(({ file }) => [file, edit(join(REPO, file))]));
}

export async function withProgram<T>(
  bug: SourceMutation | undefined,
  body: (bundle: string) => Promise<T>,
): Promise<T> {
  mkdirSync(join(REPO, '.cache'), { recursive: true });
  const root = mkdtempSync(join(REPO, '.cache/operator-'));
  const remove = (): void => rmSync(root, { recursive: true, force: true });
  process.once('exit', remove);
  try {
    const [bundle, edits] = [join(root, 'quorate.mjs'), join(root, 'edits.json')];
    const sources = editedSources({ ...SHELL, ...bug, edits: [...SHELL.edits, ...(bug?.edits ?? [])] });
    writeFileSync(edits, JSON.stringify(Object.fromEntries(sources)));
    const words = ['--import=./test/operator/edited-build.ts', 'scripts/build.ts', `--outfile=${bundle}`];
    await promisify(execFile)(process.execPath, words, { cwd: REPO, env: { ...process.env, EDITED_SOURCES: edits } });
    return await body(bundle);
  } finally {
    process.off('exit', remove);
    remove();
  }
}
