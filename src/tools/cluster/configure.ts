/**
 * `configure`: changes the settings of this machine's member, restarts it, and returns to the old ones if it does not serve.
 *
 * The record holds the old files until the outcome is known, so a second run still restarts, and can still return.
 */
import { redactUrl } from '#core/base/redact-url.ts';
import { messageOf } from '#core/base/thrown.ts';
import { quorumSize } from '#core/raft/quorum.ts';
import { fileDigest } from '#adapters/config/file-digest.ts';
import type { ShownSettings } from '../doctor/shown-settings.ts';
import { differingNames, hiddenSettings, settingsToShow } from './agreement.ts';
import * as configFile from './config-file.ts';
import {
  changeLines,
  checkChange,
  checkFixedKeys,
  checkPodMetrics,
  needsNewKey,
  whyDowntime,
} from './configure-plan.ts';
import {
  backupDirOf,
  isOfCluster,
  listDestination,
  probeDestination,
  recordMove,
  requireSharedBackup,
  writtenDirs,
} from './destination.ts';
import { ensureKey, readBytes } from './files.ts';
import { locateCluster, requireOriginal, type ClusterAddress } from './identity.ts';
import { requireOtherCopy } from './own-member.ts';
import { chooseSettings, type Given } from './inputs.ts';
import type { Invitation } from './invitation.ts';
import { findMember } from './leave.ts';
import type { ConfigFiles } from './settings-store.ts';
import { mistakesIn } from './mistakes.ts';
import { acceptsConnections, warnOfSmallVolume } from './preflight.ts';
import { whyNotStop } from './quorum.ts';
import { readRecord, writeRecord, type OperationRecord } from './record.ts';
import { backupKeyIdOf, backupUrlOf, installedSettings, newBackupKey } from './settings.ts';
import type { SettingsChoice } from './settings.ts';
import { briefly, observeQuorum, Refusal, retry, runSteps, type Context } from './steps.ts';
import { inTurn, type Turn } from './turn.ts';
import { labelOf, votersOf, type ClusterView, type MemberView } from './view.ts';

export interface ConfigureRequest {
  readonly given: Given;
  /** Supplies the backup's URL, key and variables. */
  readonly invitation?: Invitation | undefined;
  /** The cluster that the settings must fit. Default: that of the member's data. */
  readonly cluster?: ClusterAddress | undefined;
  readonly allowsDowntime?: boolean;
  readonly isDryRun?: boolean;
}

export interface Configured {
  /** `reissued`: only a certificate has changed. `stored`: the member is down. `waiting`: it runs with the new settings, but has no quorum. */
  readonly state: 'unchanged' | 'planned' | 'reissued' | 'stored' | 'waiting' | 'serving';
  readonly changes: readonly string[];
  readonly differing: readonly { readonly name: string; readonly settings: readonly string[] }[];
}

interface Change {
  readonly settings: SettingsChoice;
  readonly files: ConfigFiles;
  readonly shown: ShownSettings;
  readonly lines: readonly string[];
  readonly affectsBackup: boolean;
}

export async function configure(context: Context, request: ConfigureRequest): Promise<Configured> {
  const installed = configFile.requireInstalled(context.host.layout);
  checkFixedKeys(request.given.options, installed.options);
  await requireOriginal(context.host, installed);
  const cluster = request.cluster ?? (await locateCluster(context));
  const api = context.connect();
  const observe = (): Promise<ClusterView | undefined> =>
    retry(briefly(context), () => observeQuorum(api, cluster.endpoints, cluster.clusterId))
      .catch(() => api.observe(cluster.endpoints, cluster.clusterId))
      .catch(() => undefined);
  const run = (turn: Turn): Promise<Configured> => {
    const clusterId = turn.view?.clusterId ?? cluster.clusterId;
    const invitedId = request.invitation?.clusterId;
    if (invitedId !== undefined && clusterId !== undefined && invitedId !== clusterId)
      throw new Refusal(`the invitation is of cluster ${invitedId}, not ${clusterId}: run \`quorate invite\` again`);
    return new Configure(context, installed, { ...cluster, clusterId }, turn).run(request);
  };
  return request.isDryRun === true ? run({ view: await observe() }) : inTurn(context, installed, observe, run);
}

class Configure {
  readonly #context: Context;
  readonly #installed: configFile.Installed;
  readonly #cluster: ClusterAddress;
  readonly #turn: Turn;
  /** Before the change. undefined if no member responded. */
  readonly #view: ClusterView | undefined;
  readonly #self: MemberView | undefined;
  readonly #others: readonly MemberView[] | undefined;

  constructor(context: Context, installed: configFile.Installed, cluster: ClusterAddress, turn: Turn) {
    const { view } = turn;
    this.#turn = turn;
    this.#context = context;
    this.#installed = installed;
    this.#cluster = cluster;
    this.#view = view;
    this.#self = view && findMember(view, installed);
    this.#others = view?.members.filter((member) => member !== this.#self);
  }

  async run(request: ConfigureRequest): Promise<Configured> {
    const { report } = this.#context;
    const change = this.#plan(request);
    if (change.lines.length === 0 && this.#isStale(change))
      report.say('The member runs with other settings than its files hold, and needs a restart.');
    for (const line of change.lines) report.say(line);
    const state = request.isDryRun === true ? 'planned' : await this.#apply(change, request.allowsDowntime === true);
    if (this.#others === undefined) report.warn('no member responded, so nothing was compared with the cluster');
    for (const warning of hiddenSettings(change.shown, this.#others ?? [])) report.warn(warning);
    const differing = (this.#others ?? [])
      .map((member) => ({ name: labelOf(member), settings: differingNames(change.shown, member) }))
      .filter(({ settings }) => settings.length > 0);
    return { state, changes: change.lines, differing };
  }

  #plan(request: ConfigureRequest): Change {
    const { host, report } = this.#context;
    const { options: before, config } = this.#installed;
    const current = installedSettings(host.layout, this.#installed);
    const settings = this.#settingsOf(request, current);
    const addsKey = settings.backupKey !== undefined && current.backupKey === undefined;
    const merged = { ...before, ...settings.options, ...(addsKey && { 'backup-key-file': host.layout.backupKey }) };
    const { options: given } = request.given;
    // The settings hold only what all members share.
    const options = configFile.withoutNulls(configFile.mergeOptions(given, merged));
    const store = configFile.storeOf(host.layout);
    const old = this.#files();
    const lines = changeLines(before, options);
    const { environment = {} } = settings;
    const variables = configFile.unmetKeys(environment, current.environment ?? {});
    const files = store.render(options, variables.length > 0 ? environment : undefined);
    if (lines.length + variables.length === 0 && files.config !== old.config) lines.push("the backup's mount: changed");
    const checked = store.check(files.config);
    const ignored = checked.warnings
      .map(({ fields }) => String(fields['key']).replaceAll('/', '.'))
      .filter((key) => configFile.flatOptions(given).has(key));
    if (ignored.length > 0) throw new Refusal(`the server would ignore ${ignored.join(', ')}: see docs/flags.md`);
    for (const line of [...configFile.warningLines(checked), ...mistakesIn(checked.config, host.layout)])
      report.warn(line);
    if (host.layout.pod !== undefined && options['listen-metrics-urls'] !== before['listen-metrics-urls'])
      checkPodMetrics(config.listenMetricsUrls, checked.config.listenMetricsUrls);
    if (checked.config.quotaBytes !== config.quotaBytes)
      warnOfSmallVolume(this.#context, config.dataDir, checked.config.quotaBytes, this.#self?.state?.quotaUsedBytes);
    const shown = settingsToShow(checked.config, backupKeyIdOf(settings));
    checkChange(settingsToShow(config, backupKeyIdOf(current)), shown, this.#view?.members ?? []);
    const url = backupUrlOf(settings);
    const affectsBackup = url !== undefined && (url !== backupUrlOf(current) || addsKey || variables.length > 0);
    return { settings, files, shown, affectsBackup, lines: [...lines, ...variables.map((name) => `${name}: changed`)] };
  }

  #settingsOf({ given, invitation }: ConfigureRequest, current: SettingsChoice): SettingsChoice {
    const { layout } = this.#context.host;
    const url = invitation && backupUrlOf(invitation.settings);
    if (invitation !== undefined && url === undefined)
      throw new Refusal('the invitation has no backup: run `quorate invite` on a member that has one');
    const invited = invitation === undefined ? {} : { ...invitation.settings, options: { 'backup-to': url } };
    const backupKey = current.backupKey ?? readBytes(layout.backupKey)?.toString('base64');
    const isNew = backupUrlOf(current) === undefined;
    // A backup without stored variables, as with an instance role, must not get the shell's by an unrelated change.
    const usesShell =
      given.storesCredentials === true || (backupUrlOf(given) ?? backupUrlOf(current)) !== backupUrlOf(current);
    const settings = chooseSettings(
      this.#context,
      usesShell ? given : { ...given, environment: {} },
      invited,
      current,
      isNew ? { backupKey } : {},
    );
    if (backupUrlOf(settings) === undefined) return settings;
    if (settings.backupKey === undefined) {
      if (isNew && needsNewKey(this.#others)) return { ...settings, backupKey: newBackupKey() };
      this.#context.report.warn('this member has no backup key, so its backup is not encrypted: see --backup-key-file');
    } else if (backupKey !== undefined && backupKeyIdOf({ backupKey }) !== backupKeyIdOf(settings))
      throw new Refusal(
        'this machine has another backup key, which is never overwritten: see "Rotating the key" in docs/backup.md',
      );
    return settings;
  }

  async #apply(change: Change, allowsDowntime: boolean): Promise<Configured['state']> {
    const { host } = this.#context;
    const { config, machine } = this.#installed;
    const record = readRecord(host.layout)?.configuring;
    const interrupted = record?.config === this.#files().config ? record : undefined;
    const isStale = this.#isStale(change);
    if (change.lines.length === 0 && interrupted === undefined && !isStale) {
      if (host.unit?.allowWrites(writtenDirs(this.#installed)) === true)
        this.#context.report.say(
          "Updated the unit, so that a dead backup mount cannot prevent the member's next start.",
        );
      return 'unchanged';
    }
    await requireOtherCopy(this.#context, this.#installed);
    const runs = this.#self?.state !== undefined || host.isRunning(config.dataDir);
    const downtime = runs ? whyDowntime(this.#view, this.#self) : undefined;
    if (downtime !== undefined && !allowsDowntime)
      throw new Refusal(`${downtime}, so a restart means downtime: add --allow-downtime`);
    // A member that is down may have to stay so, as after a recovery elsewhere.
    const restarts = runs || interrupted !== undefined;
    const previous = interrupted?.previous ?? this.#files();
    let state: Configured['state'] = 'stored';
    let isRewritten = false;
    const store = configFile.storeOf(host.layout);
    const former = { options: store.options(previous.config), environment: store.environment() };
    const write = async (): Promise<void> => {
      await this.#turn.confirm?.();
      isRewritten = change.files.config !== this.#files().config;
      if (restarts) this.#record({ config: change.files.config, previous });
      this.#writeKey(change.settings);
      this.#write(change.files);
    };
    const restart = async (): Promise<void> => {
      await this.#restart(isRewritten);
      state = await this.#awaitOrReturn(previous, isStale && host.isCurrent !== undefined ? change.shown : {});
    };
    const wait = { name: 'Wait until the member can stop', run: () => this.#awaitCanStop(allowsDowntime) };
    await runSteps(this.#context, `Changing the settings of ${machine.name}.`, [
      ...(change.affectsBackup ? [{ name: 'Check the backup destination', run: () => this.#checkBackup(change) }] : []),
      ...(runs && downtime === undefined ? [wait] : []),
      { name: 'Write the configuration', run: write },
      ...(restarts ? [{ name: 'Restart the member', run: restart }] : []),
    ]);
    await recordMove(this.#context, former, change.settings);
    if (restarts) this.#record(undefined);
    return state;
  }

  /** Whether the running member lacks these settings. Its file may have been edited without a restart. */
  #isStale({ shown, files }: Change): boolean {
    if (this.#self === undefined) return false;
    const loaded = this.#context.host.layout.pod === undefined ? this.#self.state?.fileDigest : undefined;
    return (
      differingNames(shown, this.#self).length > 0 || (loaded !== undefined && loaded !== fileDigest(files.config))
    );
  }

  async #checkBackup({ settings }: Change): Promise<void> {
    const { host, report } = this.#context;
    const [before, url = ''] = [backupUrlOf(this.#installed), backupUrlOf(settings)];
    host.unit?.checkPaths(backupDirOf(settings));
    await probeDestination(this.#context, settings);
    if (url === before) return;
    const listed = await listDestination(this.#context, settings);
    if (before === undefined && this.#view !== undefined && requireSharedBackup(this.#view, settings, listed)) return;
    const { clusterId } = this.#cluster;
    if (listed.length > 0 && !listed.some((each) => clusterId !== undefined && isOfCluster(each, clusterId)))
      throw new Refusal(
        `${redactUrl(url)} holds a backup that is not known as this cluster's: give another --backup-to`,
      );
    report.warn('only the leader writes the backup: once every member has this destination, run `quorate doctor`');
  }

  async #awaitCanStop(allowsDowntime: boolean): Promise<void> {
    const context = this.#context;
    try {
      await retry(allowsDowntime ? briefly(context) : context, async () => {
        const view = await this.#observe();
        const self = findMember(view, this.#installed);
        const obstacle = self ? whyNotStop(view, self.id) : `cluster ${view.clusterId} does not list this member`;
        if (obstacle !== undefined) throw new Error(obstacle);
      });
    } catch (error) {
      if (!allowsDowntime) throw new Error(`${messageOf(error)}. Fix that, or add --allow-downtime`, { cause: error });
      context.report.warn(`accepting downtime: ${messageOf(error)}`);
    }
  }

  async #awaitOrReturn(previous: ConfigFiles, expected: ShownSettings): Promise<'serving' | 'waiting'> {
    const { host, report } = this.#context;
    try {
      return await this.#awaitStart(expected);
    } catch (error) {
      report.say('Returning to the old settings.');
      const isRewritten = previous.config !== this.#files().config;
      this.#write(previous);
      this.#record({ config: previous.config, previous });
      await this.#restart(isRewritten);
      const outcome = await this.#awaitStart({}).then((state) => `the member is ${state}`, messageOf);
      this.#record(undefined);
      throw new Error(
        `the new settings failed (${messageOf(error)}): ${host.logHint}. The old ones are back: ${outcome}`,
        { cause: error },
      );
    }
  }

  /** The kubelet replaces a pod by itself only if the manifest has changed. */
  async #restart(isRewritten: boolean): Promise<void> {
    const { host } = this.#context;
    if (host.isCurrent === undefined || !isRewritten) await host.pause(this.#installed.config.dataDir);
    host.resume();
  }

  /** `expected`: the settings by which the new process differs from the old one. */
  #awaitStart(expected: ShownSettings): Promise<'serving' | 'waiting'> {
    return retry(this.#context, async () => {
      if (this.#context.host.isFailing()) throw new Refusal('the member exits at each start');
      if (this.#context.host.isCurrent?.() === false) throw new Error('the member has not been restarted');
      const view = await this.#observe().catch(() => undefined);
      const self = view && findMember(view, this.#installed);
      const stale = self === undefined ? [] : differingNames(expected, self);
      if (stale.length > 0) throw new Error(`the member still runs with another ${stale.join(', ')}`);
      if (self?.state !== undefined && (self.state.isServing || self.isLearner)) return 'serving';
      if (!(await acceptsConnections(this.#installed.peerUrl))) throw new Error('the member does not run');
      if (view?.hasQuorum !== true && !(await this.#expectsQuorum())) return 'waiting';
      throw new Error(`the member does not serve: ${self?.problem ?? 'it does not respond'}`);
    });
  }

  /** The new settings are blamed only if there was a quorum before, and enough voters for one still run. */
  async #expectsQuorum(): Promise<boolean> {
    if (this.#view?.hasQuorum !== true) return false;
    const running = await Promise.all(votersOf(this.#view).map(({ peerUrls: [url = ''] }) => acceptsConnections(url)));
    return running.filter(Boolean).length >= quorumSize(running.length);
  }

  #observe(): Promise<ClusterView> {
    return this.#context.connect().observe(this.#cluster.endpoints, this.#cluster.clusterId);
  }

  #files(): ConfigFiles {
    return configFile.storedFiles(this.#context.host.layout);
  }

  #writeKey({ backupKey }: SettingsChoice): void {
    const { host, report } = this.#context;
    if (backupKey === undefined || this.#installed.options['backup-key-file']) return;
    ensureKey(host.layout.backupKey, () => Buffer.from(backupKey, 'base64'), host.serviceUser());
    const copy = host.layout.pod === undefined ? 'A new invitation holds that key.' : 'Keep a copy off the cluster.';
    report.note(`The backup cannot be read without ${host.layout.backupKey}. ${copy}`);
  }

  #write(files: ConfigFiles): void {
    const { layout, unit } = this.#context.host;
    const store = configFile.storeOf(layout);
    unit?.allowWrites(writtenDirs({ ...this.#installed, options: store.options(files.config) }));
    if (files.environment !== this.#files().environment) unit?.install();
    store.write(files);
  }

  #record(configuring: OperationRecord['configuring']): void {
    const { layout } = this.#context.host;
    writeRecord(layout, { ...readRecord(layout), configuring });
  }
}
