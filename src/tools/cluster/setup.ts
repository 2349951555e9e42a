/** Sets up a member's files and service. `init`, `join` and `recover` share these steps. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { DAY_MS } from '#core/base/human-duration.ts';
import { Authority, hostsOf, isSameKey, newKey } from './authority.ts';
import { checkConfig, configText, parseOptions, readInstalled, warningLines, type Installed } from './config-file.ts';
import * as files from './files.ts';
import { pairOf, ROLES } from './host.ts';
import { clientUrlOf, subjectOf, type Machine } from './machine.ts';
import { backupKeyIdOf, backupUrlOf, environmentText, type ClusterSettings } from './settings.ts';
import { withStaging, type Staging } from './staging.ts';
import { observeQuorum, Refusal, retry, type Context, type Step } from './steps.ts';
import type { ClusterView, Credentials, ListedMember } from './view.ts';

export class Setup {
  readonly context: Context;
  readonly machine: Machine;
  readonly settings: ClusterSettings;
  /** As found before the command. */
  readonly installed: Installed | undefined;
  /** The configuration that the command would write, without the peers. */
  readonly planned: Pick<Installed, 'config' | 'options'>;
  readonly dataDir: string;
  readonly #authority: Authority;

  /** Changes nothing. Throws if the settings are invalid, or would replace a key. */
  constructor(context: Context, machine: Machine, settings: ClusterSettings) {
    this.context = context;
    this.machine = machine;
    this.settings = settings;
    this.installed = readInstalled(context.host.layout);
    this.dataDir = this.installed?.config.dataDir ?? context.host.layout.dataDir;
    this.#authority = new Authority(settings.caCertificates, settings.caKey);
    if (this.installed?.options['wal-dir'])
      throw new Error(
        `${context.host.layout.configFile} sets a separate wal-dir, which this command does not support: follow docs/operations.md`,
      );
    context.host.checkPaths(this.#backupDir());
    this.#checkKeys();
    this.#checkClock();
    const [path, text] = [context.host.layout.configFile, this.#configText([])];
    const built = checkConfig(path, text);
    this.planned = { config: built.config, options: parseOptions(path, text) };
    for (const line of warningLines(built)) context.report.warn(line);
    if (backupUrlOf(settings) !== undefined && settings.backupKey === undefined)
      context.report.warn('this member has no backup key, so its backup is not encrypted: see --backup-key-file');
  }

  /** For requests before this machine has certificates. Both client and peer ports accept them. */
  async temporaryCredentials(): Promise<Credentials> {
    const key = newKey();
    const subject = { ...subjectOf(this.machine, 'peer'), commonName: 'root' };
    return { ca: this.settings.caCertificates, cert: await this.#authority.issue(subject, key, DAY_MS), key };
  }

  /** No step if there is no backup. */
  backupSteps(): Step[] {
    const url = backupUrlOf(this.settings);
    return url === undefined ? [] : [{ name: 'Check the backup destination', run: () => this.#probeBackup(url) }];
  }

  certificatesStep(): Step {
    return { name: 'Write the keys and certificates', run: () => this.#writeCertificates() };
  }

  /** `others`: the cluster's other members. */
  writeConfiguration(others: readonly ListedMember[]): void {
    const { host } = this.context;
    const { environment } = this.settings;
    host.installService(this.#backupDir());
    host.installRenewalTimer();
    if (Object.keys(environment).length > 0)
      files.replaceFile(host.layout.environmentFile, environmentText(environment), files.SECRET);
    files.replaceFile(host.layout.configFile, this.#configText(others), files.PUBLIC);
  }

  /** Stops the member, and moves its data directory to a new name. */
  async setDataAside(path: string = files.asidePath(this.dataDir)): Promise<void> {
    await this.context.host.stop(this.dataDir);
    if (!files.hasData(this.dataDir)) return;
    files.rename(this.dataDir, path);
    this.context.report.note(`The old data is kept in ${path}`);
  }

  /** For a command that creates the data directory. */
  withStaging<T>(body: (staging: Staging) => Promise<T>): Promise<T> {
    return withStaging(this.dataDir, this.context.host.serviceUser(), body);
  }

  /** Resolves once this member serves. */
  awaitServing(): Promise<ClusterView> {
    return retry(this.context, () => {
      this.checkRunning();
      return observeQuorum(this.context.connect(), [clientUrlOf(this.machine)]);
    });
  }

  checkRunning(): void {
    const { host } = this.context;
    if (host.isFailing()) throw new Refusal(`the member exits at each start: ${host.logHint}`);
  }

  #checkKeys(): void {
    const { layout } = this.context.host;
    const { caKey, backupKey } = this.settings;
    const refuse = (path: string): never => {
      throw new Error(
        `${path} holds another key, and is never overwritten: move it away if this machine should change`,
      );
    };
    if (!isSameKey(files.readText(layout.caKey) ?? caKey, caKey)) refuse(layout.caKey);
    if (backupKey === undefined) return;
    const stored = files.readBytes(layout.backupKey)?.toString('base64') ?? backupKey;
    if (backupKeyIdOf({ backupKey: stored }) !== backupKeyIdOf({ backupKey })) refuse(layout.backupKey);
  }

  #checkClock(): void {
    const { validFromDate: from, validToDate: to } = this.#authority.certificate;
    const now = new Date();
    if (now < from || now > to) {
      const validity = `from ${from.toISOString()} to ${to.toISOString()}`;
      throw new Error(`the CA is valid ${validity}, and this machine's clock shows ${now.toISOString()}`);
    }
    if (this.context.host.isClockSynchronized() === false)
      this.context.report.warn("this machine's clock is not synchronized: turn on NTP");
  }

  #configText(others: readonly ListedMember[]): string {
    const { machine, dataDir, installed, settings } = this;
    const hasBackupKey = settings.backupKey !== undefined;
    const { options } = settings;
    return configText(this.context.host, { machine, dataDir, installed, others, options, hasBackupKey });
  }

  #backupDir(): string | undefined {
    const url = backupUrlOf(this.settings);
    return url?.startsWith('file:') === true ? fileURLToPath(url) : undefined;
  }

  /** Runs as the service's user and with only the unit's variables, so that root's own access proves nothing. */
  #probeBackup(url: string): void {
    const { host, report } = this.context;
    const { environment } = this.settings;
    const user = host.serviceUser();
    const dir = this.#backupDir();
    try {
      // A missing parent usually is an unmounted volume.
      if (dir !== undefined && existsSync(dirname(dir))) files.makeDirectory(dir, 0o700, user);
    } catch {
      // A file server may deny root what it allows the service. The probe decides.
    }
    if ('AWS_SESSION_TOKEN' in environment) report.warn('AWS_SESSION_TOKEN will expire, and the backup will then fail');
    const [command, ...args] = [...host.program, 'backups', url, '--probe'];
    const env = { PATH: process.env['PATH'], ...environment };
    const { status, stderr, error } = spawnSync(command, args, { ...user, env, cwd: '/', encoding: 'utf8' });
    if (status === 0) return;
    const cause = error === undefined ? stderr.trim().replace(/^Error: /, '') : error.message;
    throw new Error(`the member's user cannot write the backup: ${cause}`);
  }

  async #writeCertificates(): Promise<void> {
    const { host } = this.context;
    const { layout } = host;
    const { caKey, caCertificates, backupKey } = this.settings;
    const user = host.serviceUser();
    files.ensureKey(layout.caKey, () => caKey);
    files.replaceFile(layout.caCertificates, caCertificates, files.PUBLIC, user);
    if (backupKey !== undefined) files.ensureKey(layout.backupKey, () => Buffer.from(backupKey, 'base64'), user);
    for (const role of ROLES) {
      const { cert, key } = pairOf(layout, role);
      const subject = subjectOf(this.machine, role);
      // A second run may lack the first one's --san.
      const hosts = [...subject.hosts, ...hostsOf(files.readText(cert) ?? '')];
      const issued = await this.#authority.issue({ ...subject, hosts }, files.ensureKey(key, newKey, user));
      files.replaceFile(cert, issued, files.PUBLIC, user);
    }
  }
}
