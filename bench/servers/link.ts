/**
 * Latency between members, through the relay in link.c. The tests' link would run on the load generator's thread, where it
 * would copy every replicated byte, and where the generator's work would add to the delay.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { killAtExit } from '../../scripts/cluster/member-process.ts';
import { freePort } from '../../test/support/free-port.ts';
import { cpuSeconds } from './proc.ts';
import { type MemberPlace, newPlace } from './server.ts';

export interface Route {
  readonly listenPort: number;
  readonly targetPort: number;
}

/** The addresses of a new cluster's members, and the link between them if they are apart. */
export async function planCluster(
  dir: string,
  count: number,
  hasSecurePeers: boolean | undefined,
  roundTripMs: number,
): Promise<{ readonly places: readonly MemberPlace[]; readonly link: Link | undefined }> {
  const isApart = count > 1 && roundTripMs > 0;
  const members: (MemberPlace & { listenPeerPort: number })[] = [];
  for (let i = 1; i <= count; i++) {
    const place = await newPlace(`bench${i}`, hasSecurePeers);
    members.push({ ...place, listenPeerPort: isApart ? await freePort() : place.peerPort });
  }
  const initialCluster = members.map((place) => place.initialCluster).join(',');
  const routes = members.map(({ peerPort, listenPeerPort }) => ({ listenPort: peerPort, targetPort: listenPeerPort }));
  return {
    places: members.map((place) => ({ ...place, initialCluster })),
    link: isApart ? await Link.open(dir, roundTripMs, routes) : undefined,
  };
}

export class Link {
  readonly #child: ChildProcess;

  /** Compiles the relay into `dir`, which needs `cc`. */
  static async open(dir: string, roundTripMs: number, routes: readonly Route[]): Promise<Link> {
    const program = join(dir, 'link');
    await promisify(execFile)('cc', ['-std=gnu23', '-pthread', '-o', program, join(import.meta.dirname, 'link.c')]);
    const ports = routes.flatMap(({ listenPort, targetPort }) => [listenPort, targetPort]);
    const delayMicros = Math.round((roundTripMs * 1000) / 2);
    const child = spawn(program, [delayMicros, ...ports].map(String), { stdio: ['ignore', 'pipe', 'inherit'] });
    killAtExit(child);
    await new Promise((resolve, reject) => {
      child.stdout.once('data', resolve);
      child.once('error', reject).once('exit', (code) => reject(new Error(`the link ended with code ${code}`)));
    });
    return new Link(child);
  }

  private constructor(child: ChildProcess) {
    this.#child = child;
  }

  cpuSeconds(): Promise<number> {
    return cpuSeconds(this.#child.pid as number);
  }

  close(): void {
    this.#child.kill('SIGKILL');
  }
}
