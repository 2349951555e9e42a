/** Busy-looping processes that simulate a loaded machine. */
import { spawn } from 'node:child_process';
import { killAtExit } from '../../scripts/cluster/member-process.ts';

/** Returns a function that stops them. */
export function startBusy(count: number): () => void {
  const children = Array.from({ length: count }, () => {
    const child = spawn(process.execPath, ['-e', 'for (;;);'], { stdio: 'ignore' });
    killAtExit(child);
    return child;
  });
  return () => {
    for (const child of children) child.kill('SIGKILL');
  };
}
