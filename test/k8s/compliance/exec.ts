import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { WebSocketServer } from 'ws';
import type { KubeClient } from './kube-client.ts';
import { at } from './kube-object.ts';

const EXEC_PROTOCOL = 'v4.channel.k8s.io';
/** First byte of each exec message. */
const CHANNEL = { stdout: 1, stderr: 2, error: 3 } as const;
const TIMEOUT_MS = 30_000;

/** Runs a command in a pod's only container, like `kubectl exec`. Resolves to its stdout, and rejects if it fails. */
export async function exec(client: KubeClient, podPath: string, command: readonly string[]): Promise<string> {
  const query = new URLSearchParams([
    ...command.map((word): [string, string] => ['command', word]),
    ['stdout', 'true'],
    ['stderr', 'true'],
  ]);
  const socket = client.webSocket(`${podPath}/exec?${query.toString()}`, EXEC_PROTOCOL);
  const output = { stdout: '', stderr: '', error: '' };
  socket.on('message', (bytes: Buffer) => {
    const text = bytes.subarray(1).toString('utf8');
    if (bytes[0] === CHANNEL.stdout) output.stdout += text;
    if (bytes[0] === CHANNEL.stderr) output.stderr += text;
    if (bytes[0] === CHANNEL.error) output.error += text;
  });
  await new Promise<void>((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`exec did not end within ${TIMEOUT_MS} ms`)), TIMEOUT_MS);
    socket.on('error', reject).once('close', () => {
      clearTimeout(timer);
      resolve();
    });
  }).finally(() => socket.terminate());
  const status = output.error === '' ? undefined : at(JSON.parse(output.error), 'status');
  if (status !== 'Success')
    throw new Error(`exec ${command.join(' ')}: ${output.error || 'no status'} ${output.stderr}`);
  return output.stdout;
}

/** The server's side of a command that succeeds. */
export function serveExec(request: IncomingMessage, socket: Duplex, stdout: string): void {
  const server = new WebSocketServer({ noServer: true, handleProtocols: () => EXEC_PROTOCOL });
  server.handleUpgrade(request, socket, Buffer.alloc(0), (client) => {
    const send = (channel: number, text: string): void =>
      client.send(Buffer.concat([Buffer.of(channel), Buffer.from(text)]));
    send(CHANNEL.stdout, stdout);
    send(CHANNEL.error, JSON.stringify({ metadata: {}, status: 'Success' }));
    client.close(1000);
  });
}
