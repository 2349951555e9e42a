/** The real cluster of one round, and a client with the operator's credentials. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { credentials } from '@grpc/grpc-js';
import { initialCluster } from '../../scripts/cluster/member-process.ts';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { newestChain } from '#adapters/backup/catalog.ts';
import { listBackup } from '#adapters/backup/read-chain.ts';
import { SeededRandom } from '#core/base/random.ts';
import { ProxyNetwork } from '../faults/network/proxy-network.ts';
import { CertificateFolder, type Authority, type Issued } from '../support/certificates.ts';
import { FaultyDisks } from '../support/faulty-disk.ts';
import { freePort } from '../support/free-port.ts';
import { quorateCommand } from '../support/quorate-process.ts';
import { RawClient } from '../support/raw-client.ts';
import { etcdCommand } from '../support/real-etcd.ts';
import { ServerProcess, type ServerKind } from '../support/server-process.ts';
import { until } from '../support/until.ts';
import type { FaultName, Plan } from './plan.ts';

export const SECRET_KEY = 'secret';
/** Only a false claim makes a round wait this long. */
export const WAIT_MS = 40_000;
const CALL_MS = 5000;
const ROOT = { name: 'root', password: 'password' };

export interface Member {
  readonly name: string;
  readonly kind: ServerKind;
  readonly clientUrl: string;
  /** Every URL on which it listens. */
  readonly listenUrls: readonly string[];
  readonly server: ServerProcess;
  readonly files: { readonly client: Issued; readonly ca: string; readonly backupKey: string };
}

interface Addresses {
  readonly name: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  readonly listenPeerUrl: string;
}

export class Cluster {
  readonly plan: Plan;
  readonly folder = new CertificateFolder();
  readonly members: Member[] = [];
  readonly backupDir = join(this.folder.dir, 'backup');
  readonly backupKey = this.folder.write('operator.key', randomBytes(32).toString('hex'));
  /** Only the rounds that need them pay for these. */
  readonly network: ProxyNetwork | undefined;
  readonly disks: FaultyDisks | undefined;
  /** The revision of a write that the backup held before any fault. */
  backedUpRevision = 0;
  #ca!: Authority;
  #operator!: Issued;
  #hasLogins = false;

  constructor(plan: Plan) {
    const { faults, seed } = plan;
    this.plan = plan;
    if (faults.has('split') || faults.has('cut-followers')) this.network = new ProxyNetwork(new SeededRandom(seed));
    if (faults.has('slow-disks')) this.disks = new FaultyDisks();
  }

  get running(): Member[] {
    return this.members.filter(({ server }) => server.running);
  }

  /** etcdctl's flags for the operator. */
  get clientFlags(): string[] {
    const { certFile, keyFile } = this.#operator;
    return {
      open: [],
      login: [`--user=${ROOT.name}:${ROOT.password}`],
      certificates: [`--cacert=${this.#ca.caFile}`, `--cert=${certFile}`, `--key=${keyFile}`],
    }[this.plan.access];
  }

  /** Resolves when every member serves, the first one leads, and the backup holds a write. */
  async start(): Promise<void> {
    const { kinds, access } = this.plan;
    this.#ca = await this.folder.authority('cluster');
    this.#operator = await this.#ca.issue('operator');
    const addresses = await Promise.all(kinds.map((_, at) => this.#addressesOf(at)));
    for (const [at, own] of addresses.entries()) this.members.push(await this.#prepare(at, own, addresses));
    await Promise.all(this.members.map(({ server }) => server.restart()));
    const first = this.members[0] as Member;
    await this.lead(first);
    if (access === 'login') await this.#enableLogins(first);
    this.backedUpRevision = await this.write(first, SECRET_KEY);
    for (const member of this.members) await this.read(member);
    if (first.kind === 'quorate') await this.untilBackedUp(this.backedUpRevision, first);
  }

  async close(): Promise<void> {
    await Promise.all(this.members.map(({ server }) => server.kill()));
    await this.network?.close();
    this.disks?.remove();
    this.folder.remove();
  }

  /** Uses a new connection, so that it meets the member's current certificates. */
  async call<T>({ clientUrl }: Member, use: (client: RawClient) => Promise<T>): Promise<T> {
    const { cert, key } = this.#operator;
    const client = this.#connect(clientUrl, [Buffer.from(key), Buffer.from(cert)]);
    try {
      if (this.#hasLogins) {
        const { token } = await client.unary<{ token: string }>('etcdserverpb.Auth', 'Authenticate', ROOT);
        client.metadata = { token };
      }
      return await use(client);
    } finally {
      client.close();
    }
  }

  async readsAnonymously(url: string): Promise<boolean> {
    const client = this.#connect(url, []);
    const found = await client.range({ key: SECRET_KEY, serializable: true }).catch(() => undefined);
    client.close();
    return found?.kvs.length === 1;
  }

  /** Retries, and resolves to the revision. */
  async write(member: Member, key: string): Promise<number> {
    const put = await this.#retry(`a write on ${member.name}`, member, (client) => client.put({ key, value: 'v' }));
    return Number(put.header.revision);
  }

  /** A linearizable read, with retries. Resolves to whether the key exists. */
  async read(member: Member, key = SECRET_KEY): Promise<boolean> {
    return (await this.#retry(`a read on ${member.name}`, member, (client) => client.range({ key }))).kvs.length > 0;
  }

  async lead(member: Member): Promise<void> {
    const attempt = async (): Promise<boolean> => {
      const { header, leader } = await this.call(member, (client) => client.status());
      if (leader === header.member_id) return true;
      // Only the leader accepts this.
      const others = this.running.filter((other) => other !== member);
      const moveTo = (id: bigint): Promise<unknown> =>
        Promise.any(others.map((other) => this.call(other, (client) => client.moveLeader(id))));
      // The leader may be cut off from this member, but not from the first one.
      await moveTo(header.member_id).catch(async () => {
        const first = await this.call(this.members[0] as Member, (client) => client.status());
        await moveTo(first.header.member_id);
      });
      return false;
    };
    await until(`${member.name} leads`, attempt, WAIT_MS);
  }

  /** `leader` is made to lead again if a stalled machine causes an election. */
  async untilBackedUp(revision: number, leader: Member): Promise<void> {
    const store = await openObjectStore(`file://${this.backupDir}`);
    const holds = async (): Promise<boolean> => {
      await this.lead(leader);
      const generations = await listBackup({ store, signal: new AbortController().signal });
      return generations.some((generation) => (newestChain(generation)?.end.revision ?? 0) >= revision);
    };
    await until(`revision ${revision} in the backup`, holds, WAIT_MS);
  }

  async #retry<T>(what: string, member: Member, use: (client: RawClient) => Promise<T>): Promise<T> {
    let result: T | undefined;
    await until(what, async () => (result = await this.call(member, use)) !== undefined, WAIT_MS);
    return result as T;
  }

  #connect(url: string, pair: [key?: Buffer, cert?: Buffer]): RawClient {
    const { protocol, host } = new URL(url);
    const tls = protocol === 'https:' ? credentials.createSsl(Buffer.from(this.#ca.cert), ...pair) : undefined;
    // Node warns of an IP address as the server name.
    const client = new RawClient(host, tls && { 'grpc.ssl_target_name_override': 'localhost' }, tls);
    client.timeoutMs = CALL_MS;
    return client;
  }

  async #enableLogins(member: Member): Promise<void> {
    await this.call(member, async (client) => {
      client.timeoutMs = WAIT_MS;
      await client.unary('etcdserverpb.Auth', 'UserAdd', ROOT);
      await client.unary('etcdserverpb.Auth', 'UserGrantRole', { user: ROOT.name, role: 'root' });
      await client.unary('etcdserverpb.Auth', 'AuthEnable', {});
    });
    this.#hasLogins = true;
  }

  async #addressesOf(at: number): Promise<Addresses> {
    const { access, faults } = this.plan;
    const name = `m${at}`;
    const local = async (): Promise<string> => `http://127.0.0.1:${await freePort()}`;
    const secure = (url: string): string => (access === 'certificates' ? url.replace('http:', 'https:') : url);
    const peer = (url: string): string => (faults.has('plaintext-peer-port') ? url : secure(url));
    const placed = await this.network?.place(name, () => this.members[at]?.server.pid);
    const listenPeerUrl = peer(placed?.listenPeerUrl ?? (await local()));
    return { name, clientUrl: secure(await local()), listenPeerUrl, peerUrl: peer(placed?.peerUrl ?? listenPeerUrl) };
  }

  async #prepare(at: number, addresses: Addresses, all: readonly Addresses[]): Promise<Member> {
    const { name, clientUrl, peerUrl, listenPeerUrl } = addresses;
    const kind = this.plan.kinds[at] as ServerKind;
    const has = (fault: FaultName): boolean => this.plan.faults.get(fault) === at;
    const hosts = ['127.0.0.1', 'localhost'];
    const [client, peer] = [await this.#ca.issue(name, { hosts }), await this.#ca.issue(`${name}-peer`, { hosts })];
    const key = has('other-backup-key') ? randomBytes(32).toString('hex') : readFileSync(this.backupKey);
    const files = {
      client,
      ca: this.folder.write(`${name}-trusted.pem`, this.#ca.cert),
      backupKey: this.folder.write(`${name}.key`, key),
    };
    const clientUrls = [clientUrl, ...(has('plaintext-client-port') ? [`http://127.0.0.1:${await freePort()}`] : [])];
    const flags = [`--listen-client-urls=${clientUrls.join()}`, '--bcrypt-cost=4'];
    if (clientUrl.startsWith('https:'))
      flags.push(
        `--cert-file=${client.certFile}`,
        `--key-file=${client.keyFile}`,
        `--trusted-ca-file=${files.ca}`,
        '--client-cert-auth',
      );
    if (peerUrl.startsWith('https:')) flags.push(...this.#ca.peerFlags(peer));
    const destination = has('other-destination') ? `${this.backupDir}-${name}` : this.backupDir;
    if (kind === 'quorate')
      flags.push(
        `--backup-to=file://${destination}`,
        `--backup-key-file=${files.backupKey}`,
        '--backup-interval=100ms',
      );
    const dataDir = this.disks?.dataDir(name) ?? join(this.folder.dir, name);
    mkdirSync(dataDir, { mode: 0o700 });
    const command = kind === 'etcd' ? etcdCommand() : (this.disks?.command ?? quorateCommand());
    const member = { clientUrl, peerUrl, listenPeerUrl, initialCluster: initialCluster(all) };
    const server = ServerProcess.prepare(command, { name, dataDir, member, flags, readyTimeoutMs: 2 * WAIT_MS });
    return { name, kind, clientUrl, listenUrls: [...clientUrls, listenPeerUrl], server, files };
  }
}
