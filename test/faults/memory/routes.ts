/** What lies between the clients and a member: a distant link, then HAProxy. A plan may have either, both or none. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { freePorts } from '../../support/free-port.ts';
import { type Need, program } from '../../support/needs.ts';
import type { ClusterMember } from '../../support/test-cluster.ts';
import { eventually } from '../../support/until.ts';
import { startClients } from './client-process.ts';
import type { Plan } from './plan.ts';
import type { Stage } from './stage.ts';

export const HAPROXY: Need = program('haproxy');

/** The limits admit the largest loads. The buffers keep their default sizes, since they are what the proxy tests. */
const PROXY_SETTINGS = `global
  maxconn 6000
  tune.h2.max-concurrent-streams 2000
defaults
  mode http
  timeout connect 1m
  timeout client 1h
  timeout server 1h
`;

/**
 * Whether HAProxy has ended a connection with INTERNAL_ERROR, in a version that does so for correct responses
 * (https://github.com/haproxy/haproxy/issues/2388).
 */
export function hasProxyFailed({ logDir }: Stage, { name }: ClusterMember): boolean {
  const isAffected = /^HAProxy version 2\.6\.(\d|1[0-6])\b/.test(execFileSync('haproxy', ['-v'], { encoding: 'utf8' }));
  const log = readFileSync(join(logDir, `${name}.log`), 'utf8');
  return isAffected && /"a client reported an HTTP\/2 connection error".*"code":2\b/.test(log);
}

export interface Route {
  readonly grpcUrl: string;
  /** Bypasses the proxy, because etcd's gateway does not accept plaintext HTTP/2. */
  readonly gatewayUrl: string;
}

export type Routes = (member: ClusterMember) => Route;
type Defer = (close: () => unknown) => void;

export async function withRoutes(
  { conditions }: Plan,
  stage: Stage,
  body: (routes: Routes) => Promise<void>,
): Promise<void> {
  const { members } = stage.cluster;
  const closers: (() => unknown)[] = [];
  const defer: Defer = (close) => void closers.push(close);
  try {
    const direct = members.map(({ server }) => Number(new URL(server.clientUrl).port));
    const proxied = conditions.includes('proxy') ? await startProxy(direct, stage, defer) : direct;
    const reach = async (ports: number[]): Promise<number[]> =>
      conditions.includes('distance') ? openLinks(ports, defer) : ports;
    const grpc = await reach(proxied);
    const gateway = proxied === direct ? grpc : await reach(direct);
    await body((member) => {
      const urlOf = (ports: number[]): string =>
        member.server.clientUrl.replace(/\d+$/, String(ports[members.indexOf(member)]));
      return { grpcUrl: urlOf(grpc), gatewayUrl: urlOf(gateway) };
    });
  } finally {
    await Promise.all(closers.map((close) => close()));
  }
}

async function openLinks(targets: number[], defer: Defer): Promise<number[]> {
  const opened = Promise.withResolvers<number[]>();
  const { ended, close } = startClients(new URL('link-process.ts', import.meta.url), targets, opened.resolve);
  // Rejects if the links have failed, which must not pass for a member's disconnections.
  defer(() => {
    close();
    return ended;
  });
  await Promise.race([opened.promise, ended]);
  return opened.promise;
}

async function startProxy(targets: number[], { tls, logDir }: Stage, defer: Defer): Promise<number[]> {
  const first = await freePorts(targets.length);
  const [config, pem] = [join(logDir, 'haproxy.cfg'), join(logDir, 'haproxy.pem')];
  if (tls !== undefined) writeFileSync(pem, `${tls.issued.cert}\n${tls.issued.key}`);
  const front = tls === undefined ? 'proto h2' : `ssl crt '${pem}' alpn h2`;
  const back = tls === undefined ? 'proto h2' : `ssl ca-file '${tls.authority.caFile}' alpn h2`;
  const listeners = targets.map(
    (port, at) => `listen m${at}\n  bind 127.0.0.1:${first + at} ${front}\n  server member 127.0.0.1:${port} ${back}\n`,
  );
  writeFileSync(config, PROXY_SETTINGS + listeners.join(''));

  const child = spawn('haproxy', ['-db', '-f', config], { stdio: ['ignore', 'ignore', 'inherit'] });
  await once(child, 'spawn');
  const kill = (): boolean => child.kill('SIGKILL');
  process.once('exit', kill);
  defer(async () => {
    process.off('exit', kill);
    if (kill()) await once(child, 'exit');
  });
  const ports = targets.map((_, at) => first + at);
  for (const port of ports) {
    await eventually('HAProxy listens', async () => {
      const socket = connect(port, '127.0.0.1');
      await once(socket, 'connect');
      socket.destroy();
    });
  }
  return ports;
}
