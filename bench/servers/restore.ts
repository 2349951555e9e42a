import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { killAtExit } from './live-children.ts';
import { type ServerSpec, withoutEtcdVariables } from './server.ts';

const LOG_TAIL_CHARS = 3000;

/** Runs `snapshot restore` of quorate or etcdutl, which creates the data directory of a single member. */
export async function restoreSnapshot(
  spec: ServerSpec,
  snapshotFile: string,
  dataDir: string,
  wrapper: readonly string[],
): Promise<void> {
  if (spec.restoreTool === undefined) throw new Error(`${spec.kind} has no tool that restores a snapshot`);
  const [file, ...args] = [
    ...wrapper,
    ...spec.restoreTool,
    'snapshot',
    'restore',
    snapshotFile,
    `--data-dir=${dataDir}`,
  ];
  const child = spawn(file, args, {
    stdio: ['ignore', 'ignore', 'pipe'],
    env: { ...spec.env, ...withoutEtcdVariables(process.env) },
  });
  killAtExit(child);
  let log = '';
  child.stderr.on('data', (chunk: Buffer) => (log = (log + chunk.toString()).slice(-LOG_TAIL_CHARS)));
  const [status, signal] = (await once(child, 'close')) as [number | null, string | null];
  if (status !== 0) throw new Error(`snapshot restore ended with ${signal ?? `status ${status}`}\n${log}`);
}
