/** Runs the offline commands of quorate and etcd, and measures what a process uses. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { killAtExit, withoutEtcdVariables } from '../../scripts/cluster/member-process.ts';
import { cpuSecondsOf } from './proc.ts';
import type { ServerSpec } from './server.ts';

const POLL_MS = 20;
const LOG_TAIL_CHARS = 3000;

export interface Usage {
  readonly ms: number;
  readonly cpuSeconds: number;
  /** Peak anonymous memory. */
  readonly peakBytes: number;
}

/** Polls a process, so it can miss a short peak of memory and the CPU time after the last poll. */
export class UsageSampler {
  peakBytes = 0;
  cpuSeconds = 0;
  #timer: NodeJS.Timeout | undefined;

  watch(pid: number): void {
    this.#timer = setInterval(() => this.#sample(pid), POLL_MS).unref();
  }

  /** `ms` is the elapsed time that the caller has measured. */
  stop(ms: number): Usage {
    clearInterval(this.#timer);
    return { ms, cpuSeconds: this.cpuSeconds, peakBytes: this.peakBytes };
  }

  #sample(pid: number): void {
    try {
      this.cpuSeconds = cpuSecondsOf(readFileSync(`/proc/${pid}/stat`, 'latin1'));
      const status = readFileSync(`/proc/${pid}/status`, 'latin1');
      const kib = /^RssAnon:\s+(\d+) kB$/m.exec(status)?.[1];
      this.peakBytes = Math.max(this.peakBytes, Number(kib ?? 0) * 1024);
    } catch {
      // The process has just exited.
    }
  }
}

/** Runs quorate or etcdutl. Rejects with its last output if it fails. */
export async function runTool(
  spec: ServerSpec,
  args: readonly string[],
  wrapper: readonly string[] = [],
): Promise<Usage> {
  if (spec.tool === undefined) throw new Error(`${spec.kind} has no offline commands`);
  const [file = '', ...rest] = [...wrapper, ...spec.tool, ...args];
  const startMs = performance.now();
  const child = spawn(file, rest, {
    stdio: ['ignore', 'ignore', 'pipe'],
    env: { ...spec.env, ...withoutEtcdVariables() },
  });
  killAtExit(child);
  const sampler = new UsageSampler();
  if (child.pid !== undefined) sampler.watch(child.pid);
  let log = '';
  child.stderr.on('data', (chunk: Buffer) => (log = (log + chunk.toString()).slice(-LOG_TAIL_CHARS)));
  const [status, signal] = (await once(child, 'close')) as [number | null, string | null];
  const usage = sampler.stop(performance.now() - startMs);
  if (status !== 0) throw new Error(`${args.join(' ')} ended with ${signal ?? `status ${status}`}\n${log}`);
  return usage;
}
