/** The real cluster of one round, and a client with the operator's credentials. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { credentials } from '@grpc/grpc-js';
import { must } from '#core/base/assert.ts';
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
import {
  type ClusterMember,
  type ClusterState,
  type MemberIdentity,
  type MemberSetup,
  TestCluster,
} from '../support/test-cluster.ts';
import { eventually, until } from '../support/until.ts';
import type { FaultName, Plan } from './plan.ts';

export const SECRET_KEY = 'secret';
/** Only a false claim makes a round wait this long. */
export const WAIT_MS = 40_000;
const CALL_MS = 5000;
const ROOT = { name: 'root', password: 'password' };

export type Member = ClusterMember;

/** What the round has configured for one member. */
interface MemberConfig {
  readonly clientCertificate: Issued;
  readonly peerCertificate: Issued;
  readonly caFile: string;
  readonly backupKeyFile: string;
  readonly backupDir: string;
  readonly clientUrls: readonly string[];
}

export class Cluster extends TestCluster {
  readonly plan: Plan;
  readonly folder = new CertificateFolder();
  readonly backupDir = join(this.folder.dir, 'backup');
  readonly backupKey = this.folder.write('operator.key', randomBytes(32).toString('hex'));
  readonly disks: FaultyDisks | undefined;
  /** The revision of a write that the backup held before any fault. */
  backedUpRevision = 0;
  readonly #configs = new Map<string, MemberConfig>();
  #ca!: Authority;
  #operator!: Issued;
  #hasLogins = false;

  constructor(plan: Plan) {
    const { faults, seed, access } = plan;
    // Only the rounds that need proxies or faulty disks pay for them.
    const hasCuts = faults.has('split') || faults.has('cut-followers');
    const disks = faults.has('slow-disks') ? new FaultyDisks() : undefined;
    const scheme = access === 'certificates' ? 'https' : 'http';
    super(['--bcrypt-cost=4'], {
      ...(hasCuts && { network: new ProxyNetwork(new SeededRandom(seed)) }),
      clientScheme: scheme,
      peerScheme: faults.has('plaintext-peer-port') ? 'http' : scheme,
      quorate: disks?.command ?? quorateCommand(),
      readyTimeoutMs: 2 * WAIT_MS,
    });
    this.plan = plan;
    this.disks = disks;
  }

  configOf({ name }: MemberIdentity): MemberConfig {
    return must(this.#configs.get(name), `the configuration of ${name}`);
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
    await this.startInitialMembers(kinds, (member) => this.#prepare(member));
    const first = this.members[0] as Member;
    await this.lead(first);
    if (access === 'login') await this.#enableLogins(first);
    this.backedUpRevision = await this.write(first, SECRET_KEY);
    for (const member of this.members) await this.read(member);
    if (first.kind === 'quorate') await this.untilBackedUp(this.backedUpRevision, first);
  }

  /** Uses a new connection, so that it meets the member's current certificates. */
  async call<T>(member: Member, use: (client: RawClient) => Promise<T>): Promise<T> {
    const client = this.connect(member);
    client.timeoutMs = CALL_MS;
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
    const client = this.#connectTo(url, []);
    client.timeoutMs = CALL_MS;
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

  /** Unlike moveLeader(), it does not need the members to agree on a leader. */
  async lead(member: Member): Promise<void> {
    const attempt = async (): Promise<boolean> => {
      const { header, leader } = await this.call(member, (client) => client.status());
      if (leader === header.member_id) return true;
      // Only the leader accepts this.
      const others = this.running.filter((other) => other !== member);
      const moveTo = (id: bigint): Promise<unknown> =>
        Promise.any(others.map((other) => this.call(other, (client) => client.moveLeader(id))));
      // The leader may be cut off from this member, but not from the first one.
      await moveTo(header.member_id).catch(() => moveTo((this.members[0] as Member).id));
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

  protected override connect({ address }: MemberIdentity): RawClient {
    const { cert, key } = this.#operator;
    return this.#connectTo(address.listenClientUrl, [Buffer.from(key), Buffer.from(cert)]);
  }

  protected override setupOf(member: MemberIdentity, state: ClusterState): MemberSetup {
    const { command, flags: common } = super.setupOf(member, state);
    const { clientCertificate, peerCertificate, caFile, backupKeyFile, backupDir, clientUrls } = this.configOf(member);
    const { certFile, keyFile } = clientCertificate;
    const flags = [...common, `--listen-client-urls=${clientUrls.join()}`];
    if (this.plan.access === 'certificates')
      flags.push(
        `--cert-file=${certFile}`,
        `--key-file=${keyFile}`,
        `--trusted-ca-file=${caFile}`,
        '--client-cert-auth',
      );
    if (member.peerUrl.startsWith('https:')) flags.push(...this.#ca.peerFlags(peerCertificate));
    if (member.kind === 'quorate')
      flags.push(`--backup-to=file://${backupDir}`, `--backup-key-file=${backupKeyFile}`, '--backup-interval=100ms');
    return { command, flags };
  }

  protected override removeData(): Promise<void> {
    this.disks?.remove();
    this.folder.remove();
    return super.removeData();
  }

  #retry<T>(what: string, member: Member, use: (client: RawClient) => Promise<T>): Promise<T> {
    return eventually(what, () => this.call(member, use), WAIT_MS);
  }

  #connectTo(url: string, pair: [key?: Buffer, cert?: Buffer]): RawClient {
    const { protocol, host } = new URL(url);
    const tls = protocol === 'https:' ? credentials.createSsl(Buffer.from(this.#ca.cert), ...pair) : undefined;
    // Node warns of an IP address as the server name.
    return new RawClient(host, tls && { 'grpc.ssl_target_name_override': 'localhost' }, tls);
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

  /** Writes the member's files, and returns its data directory if that is on a faulty disk. */
  async #prepare({ name, address }: MemberIdentity): Promise<string | undefined> {
    const has = (fault: FaultName): boolean => this.plan.faults.get(fault) === Number(name.slice(1)) - 1;
    const hosts = ['127.0.0.1', 'localhost'];
    const key = has('other-backup-key') ? randomBytes(32).toString('hex') : readFileSync(this.backupKey);
    const plaintextUrls = has('plaintext-client-port') ? [`http://127.0.0.1:${await freePort()}`] : [];
    this.#configs.set(name, {
      clientCertificate: await this.#ca.issue(name, { hosts }),
      peerCertificate: await this.#ca.issue(`${name}-peer`, { hosts }),
      caFile: this.folder.write(`${name}-trusted.pem`, this.#ca.cert),
      backupKeyFile: this.folder.write(`${name}.key`, key),
      backupDir: has('other-destination') ? `${this.backupDir}-${name}` : this.backupDir,
      clientUrls: [address.listenClientUrl, ...plaintextUrls],
    });
    const dataDir = this.disks?.dataDir(name);
    if (dataDir !== undefined) mkdirSync(dataDir, { mode: 0o700 });
    return dataDir;
  }
}
