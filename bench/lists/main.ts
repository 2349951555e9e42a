/**
 * `npm run bench:lists [-- --seconds 10 --tls]`: how many LISTs of many clients a server answers: by the number of quorate's reader threads, with the CPU time
 * that each takes of its main thread, and with the memory of a small container. Beside them a real etcd, one server at a time.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { availableParallelism } from 'node:os';
import { encodeRangeRequest } from '../../src/gen/rpc.ts';
import { PODS } from '../cases/list.ts';
import { CertificateFolder } from '../../test/support/certificates.ts';
import { Client, PATH } from '../load/client.ts';
import { grpcFrame } from '../load/grpc-frame.ts';
import { h2load } from '../load/h2load.ts';
import { preload } from '../load/preload.ts';
import { OBJECT_BYTES } from '../load/workload.ts';
import { ControlGroup } from '../servers/control-group.ts';
import { Server, type ServerSpec } from '../servers/server.ts';
import { secure } from '../servers/secure.ts';
import { etcdSpec, quorateSpec } from '../servers/specs.ts';

const LOADS: readonly Load[] = [{ clients: 1 }, { clients: 4 }, { clients: 16 }, { clients: 4, isEachItsOwn: true }];
const OBJECTS = 10_000;
const LIMITED_CLIENTS = 4;
const LIMITED_OBJECTS = 30_000;
const LIMITS_MB = [192, 384, 768];
const MEGABYTE = 1024 ** 2;
/** For a server to come to rest after it was filled. */
const REST_MS = 1500;

interface Load {
  readonly clients: number;
  /** No two of them ask for the same, which a server could read once for both. */
  readonly isEachItsOwn?: boolean;
}

const { values } = parseArgs({
  options: { seconds: { type: 'string', default: '10' }, tls: { type: 'boolean', default: false } },
});
const seconds = Number(values.seconds);
if (!(seconds > 0)) throw new Error(`--seconds=${values.seconds}: must be a positive number`);

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(signal, () => process.exit(130));
const ROOT = join(import.meta.dirname, '../..');
mkdirSync(join(ROOT, '.cache'), { recursive: true });
const work = mkdtempSync(join(ROOT, '.cache', 'lists-'));
const certificates = new CertificateFolder();
process.once('exit', () => {
  rmSync(work, { recursive: true, force: true });
  certificates.remove();
});
const security = values.tls ? await secure(certificates) : [];
const [quorate, etcd] = [quorateSpec(work), etcdSpec()].map((spec) => ({
  ...spec,
  flags: security,
  hasSecurePeers: values.tls,
})) as [ServerSpec, ServerSpec];
let servers = 0;

await byReaders();
await byMemory();
process.exit(0);

async function byReaders(): Promise<void> {
  console.log(
    `LISTs per second of ${OBJECTS.toLocaleString('en')} objects of 1 kB (CPU time of the main thread for each), ${availableParallelism()} processors\n`,
  );
  console.log(`| ${['server', ...LOADS.map(nameOf)].join(' | ')} |`);
  console.log(`| --- |${' ---: |'.repeat(LOADS.length)}`);
  const counts = [0, 1, 2, 4, 8].filter((count) => count <= availableParallelism());
  const specs = counts.map(
    (count) => [`quorate, ${counted(count, 'reader thread')}`, [`--reader-threads=${count}`]] as const,
  );
  for (const [name, flags] of [...specs, ['etcd', undefined] as const]) {
    const spec = flags === undefined ? etcd : { ...quorate, flags: [...security, ...flags] };
    const rates = await withServer(spec, OBJECTS, async (server) => {
      const found: string[] = [];
      for (const load of LOADS) {
        const beforeSeconds = (await server.mainThreadSeconds()).all;
        const perSecond = await listsPerSecond(server, load);
        const eachMs = (((await server.mainThreadSeconds()).all - beforeSeconds) / seconds / perSecond) * 1000;
        found.push(perSecond.toFixed(1) + (spec.kind === 'quorate' ? ` (${eachMs.toFixed(1)} ms)` : ''));
      }
      return found;
    });
    console.log(`| ${name} | ${rates.join(' | ')} |`);
  }
}

async function byMemory(): Promise<void> {
  console.log(
    `\nLISTs per second of ${LIMITED_OBJECTS.toLocaleString('en')} objects, ${LIMITED_CLIENTS} clients, by the memory that the server may have\n`,
  );
  console.log(`| ${['server', ...LIMITS_MB.map((limit) => `${limit} MB`)].join(' | ')} |`);
  console.log(`| --- |${' ---: |'.repeat(LIMITS_MB.length)}`);
  for (const spec of [quorate, etcd]) {
    const found: string[] = [];
    for (const limit of LIMITS_MB) found.push(await withMemory(spec, limit * MEGABYTE));
    console.log(`| ${spec.kind} | ${found.join(' | ')} |`);
  }
}

async function withMemory(spec: ServerSpec, memoryBytes: number): Promise<string> {
  const group = ControlGroup.create({ memoryBytes });
  if (typeof group === 'string') return group;
  const [file = '', ...before] = group.wrapper;
  const limited: ServerSpec = { ...spec, file, args: (probe) => [...before, spec.file, ...spec.args(probe)] };
  try {
    return await withServer(limited, LIMITED_OBJECTS, async (server) => {
      const { perSecond, broken } = await listFor(server, LIMITED_CLIENTS);
      return broken === 0 ? perSecond.toFixed(1) : `killed after ${(perSecond * seconds).toFixed(0)}`;
    });
  } catch (error) {
    return `did not get so far (${String(error).split('\n', 1)[0]})`;
  } finally {
    await group.remove();
  }
}

async function withServer<T>(spec: ServerSpec, objects: number, run: (server: Server) => Promise<T>): Promise<T> {
  const dir = join(work, `server-${servers++}`);
  const server = await Server.start(spec, { dataDir: dir, logFile: `${dir}.log` });
  try {
    await preload(server.port, { keys: PODS, count: objects, valueBytes: OBJECT_BYTES });
    await new Promise((resolve) => setTimeout(resolve, REST_MS));
    return await run(server);
  } finally {
    await server.kill();
    rmSync(dir, { recursive: true, force: true });
  }
}

/** By h2load, which leaves the processors to the server: over TLS, clients in this process would take as much as it. */
async function listsPerSecond({ port }: Server, { clients, isEachItsOwn = false }: Load): Promise<number> {
  const processes = isEachItsOwn ? clients : 1;
  const runs = Array.from({ length: processes }, async (_, number) => {
    const dir = join(work, `load-${number}`);
    mkdirSync(dir, { recursive: true });
    // A limit above the number of objects changes nothing but the request.
    const request = encodeRangeRequest(isEachItsOwn ? { ...PODS.range, limit: 2 * OBJECTS + number } : PODS.range);
    const { summary } = await h2load({
      port,
      path: PATH.range,
      body: grpcFrame(request),
      connections: clients / processes,
      streamsPerConnection: 1,
      dir,
      amount: { durationMs: seconds * 1000 },
      isLogged: false,
    });
    return summary.succeeded;
  });
  return (await Promise.all(runs)).reduce((sum, lists) => sum + lists, 0) / seconds;
}

/** Each client makes one after the other. `broken`: clients whose connection ended. */
async function listFor(
  server: Server,
  clients: number,
): Promise<{ readonly perSecond: number; readonly broken: number }> {
  const endMs = performance.now() + seconds * 1000;
  let [answers, broken] = [0, 0];
  const request = encodeRangeRequest(PODS.range);
  const list = async (): Promise<void> => {
    try {
      const client = await Client.open(server.port);
      while (performance.now() < endMs) {
        await client.drain(PATH.range, request);
        answers++;
      }
      client.close();
    } catch {
      broken++;
    }
  };
  await Promise.all(Array.from({ length: clients }, list));
  return { perSecond: answers / seconds, broken };
}

function nameOf({ clients, isEachItsOwn = false }: Load): string {
  return `${counted(clients, 'client')}${isEachItsOwn ? ', no two alike' : ''}`;
}

function counted(count: number, what: string): string {
  return `${count} ${what}${count === 1 ? '' : 's'}`;
}
