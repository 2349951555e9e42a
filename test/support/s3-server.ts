/**
 * A local S3 server and its client settings. By default it is fauxqs, which runs in this process and does not verify
 * signatures. VERSITYGW names the binary of a server that does.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buildApp } from 'fauxqs';
import { freePort } from './free-port.ts';
import { http } from './http.ts';
import { need, type Need, optional } from './needs.ts';
import { until } from './until.ts';

const BUCKET = 'backups';
const ACCESS_KEY = 'test-access';
const SECRET_KEY = 'test-secret';

// Use dummy credentials, and block access to those of the user and the machine. Child processes inherit this.
Object.assign(process.env, {
  AWS_ACCESS_KEY_ID: ACCESS_KEY,
  AWS_SECRET_ACCESS_KEY: SECRET_KEY,
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_CONFIG_FILE: '/nonexistent/config',
  AWS_SHARED_CREDENTIALS_FILE: '/nonexistent/credentials',
});

// The store under test would send its loopback requests to the machine's proxy.
for (const name of Object.keys(process.env)) if (/^(https?|no)_proxy$/i.test(name)) delete process.env[name];

export const checksSignatures: boolean = process.env['VERSITYGW'] !== undefined;
export const S3_MOCK: Need = optional(need('the S3 mock, which ignores signatures', () => !checksSignatures));

export interface S3Server {
  readonly port: number;
  stop(): Promise<void>;
}

let places = 0;

/** Returns a unique prefix in the server's bucket. `port` is that of the server or of a proxy in front of it. */
export function newS3Url(port: number): string {
  return `s3://${BUCKET}/place-${places++}?endpoint=http://127.0.0.1:${port}`;
}

export function startS3(): Promise<S3Server> {
  const program = process.env['VERSITYGW'];
  return program === undefined ? startMockS3() : startVersitygw(program);
}

/** Accepts any credentials. */
export async function startMockS3(): Promise<S3Server> {
  // fauxqs's own start function would listen on all addresses.
  const app = buildApp({ logger: false });
  const address = await app.listen({ host: '127.0.0.1', port: 0 });
  await http(`${address}/${BUCKET}`, { method: 'PUT' });
  return { port: Number(new URL(address).port), stop: () => app.close() };
}

async function startVersitygw(program: string): Promise<S3Server> {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-s3-'));
  await mkdir(join(dir, BUCKET));
  const port = await freePort();
  const flags = ['--port', `127.0.0.1:${port}`, '--access', ACCESS_KEY, '--secret', SECRET_KEY, '--quiet'];
  const child = spawn(program, [...flags, 'posix', dir], {
    stdio: ['ignore', 'ignore', 'inherit'],
    env: { HOME: dir, AWS_EC2_METADATA_DISABLED: 'true' },
  });
  await once(child, 'spawn');
  const ended = new Promise((resolve) => child.once('exit', resolve));
  await until('versitygw responds', async () => (await http(`http://127.0.0.1:${port}/`)).status > 0);
  const stop = async (): Promise<void> => {
    child.kill();
    await ended;
    await rm(dir, { recursive: true });
  };
  return { port, stop };
}
