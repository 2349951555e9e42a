/** Runs commands against the Docker engine that scripts/kind-test/run.sh provides. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { need, type Need } from '../../support/needs.ts';

export const REPO = join(import.meta.dirname, '../../..');
export const NODE_IMAGE = process.env['QUORATE_NODE_IMAGE'] ?? '';

export const KIND: Need = need('the engine that `npm run kind:test` starts', () => NODE_IMAGE !== '');

/** For a step or a hook. It only ends tests that hang: on a busy machine, a control plane needs minutes. */
export const STEP_TIMEOUT_MS = 20 * 60_000;

export interface Output {
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a program in the repository's root. Rejects with everything that it printed if it fails. */
export function execute(program: string, args: readonly string[], input = ''): Promise<Output> {
  return new Promise((resolve, reject) => {
    const options = { cwd: REPO, maxBuffer: 1 << 28, timeout: STEP_TIMEOUT_MS };
    const child = execFile(program, args, options, (error, stdout, stderr) => {
      if (error === null) resolve({ stdout, stderr });
      else
        reject(
          new Error(`${program} ${args.join(' ')}\nexited with ${error.code ?? error.signal}:\n${stdout}${stderr}`),
        );
    });
    // A program may exit without reading its input.
    child.stdin?.on('error', () => {}).end(input);
  });
}

/** Resolves to the trimmed standard output. */
export async function run(program: string, args: readonly string[], input?: string): Promise<string> {
  return (await execute(program, args, input)).stdout.trim();
}

export const docker = (...args: readonly string[]): Promise<string> => run('docker', args);
export const kubectl = (...args: readonly string[]): Promise<string> => run('kubectl', args);

/** Applies a manifest, given as YAML or as objects. */
export function apply(manifest: string | readonly object[], ...args: readonly string[]): Promise<string> {
  const text =
    typeof manifest === 'string' ? manifest : JSON.stringify({ apiVersion: 'v1', kind: 'List', items: manifest });
  return run('kubectl', ['apply', '-f', '-', ...args], text);
}

/** Repeats an attempt until it resolves. Each attempt starts processes, so there is a second between two. */
export async function eventually<T>(attempt: () => Promise<T>, timeoutMs = 6 * 60_000): Promise<T> {
  const deadlineMs = Date.now() + timeoutMs;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (Date.now() > deadlineMs) throw error;
    }
    await sleep(1000);
  }
}

/** A container's IPv4 address, which the test process can reach. */
export function addressOf(container: string, network = 'kind'): Promise<string> {
  return docker('inspect', '--format', `{{.NetworkSettings.Networks.${network}.IPAddress}}`, container);
}
