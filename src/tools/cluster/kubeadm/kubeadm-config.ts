/**
 * The ConfigMap from which `kubeadm upgrade` and `kubeadm join` write the manifest anew. It applies to all nodes, so it
 * changes only after the last one.
 */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { parse, stringify } from 'yaml';
import { minorOf } from '#core/membership/versions.ts';
import { findOption, isOwnOption } from '#adapters/config/options.ts';
import { shellWord } from '#core/base/shell-word.ts';
import { backupVariables } from '../settings.ts';
import { isQuorateImage, readAdoption, type EtcdRelease } from './adoption.ts';
import { CLUSTER_STATE } from './edits.ts';
import { splitImage, type KubeadmImage } from './images.ts';
import { escape } from './manifest.ts';
import type { NodeFiles } from './node-files.ts';
import { run } from '../run-tool.ts';
import { changesForEtcd } from './etcd-flags.ts';
import { BACKUP_VOLUME, backupFolderOf, CREDENTIALS_VARIABLE, isSecret } from './settings.ts';

/** Records the original etcd, so that `revert` also works on a node that joined later. */
const ETCD_ANNOTATION = 'quorate/etcd';

/** By the minor version of Kubernetes. */
const DEFAULT_ETCD = [
  { since: 22, series: '3.5' },
  { since: 34, series: '3.6' },
  { since: 37, series: '3.7' },
];

interface Entry {
  readonly name: string;
  readonly value?: string;
}

interface LocalEtcd {
  imageRepository?: string | undefined;
  imageTag?: string | undefined;
  /** A map up to v1beta3. */
  extraArgs?: Entry[] | Record<string, string> | undefined;
  extraEnvs?: Entry[] | undefined;
}

interface ConfigMap {
  readonly metadata: { annotations?: Record<string, string | undefined> };
  readonly data: { ClusterConfiguration: string };
}

/** With the image's fields as the configuration had them; kubeadm has defaults for both. */
interface FormerEtcd extends EtcdRelease, Partial<KubeadmImage> {
  /** The cluster version should stay at this etcd's. */
  readonly isTrial?: boolean;
  readonly hadClusterState?: boolean;
  /** The entries of `extraEnvs` that a backup may replace. */
  readonly variables?: readonly Entry[];
}

export class KubeadmConfig {
  readonly #node: NodeFiles;
  readonly #found: ConfigMap;
  readonly #config: { readonly apiVersion?: string; readonly kubernetesVersion?: string; etcd?: { local?: LocalEtcd } };
  readonly #local: LocalEtcd;
  #former: FormerEtcd | undefined;

  /** Throws if the API does not respond. */
  constructor(node: NodeFiles) {
    this.#node = node;
    this.#found = JSON.parse(this.#kubectl(['get', 'configmap', 'kubeadm-config', '--output=json'])) as ConfigMap;
    this.#config = parse(this.#found.data.ClusterConfiguration, { version: '1.1' }) as object;
    this.#local = (this.#config.etcd ??= {}).local ??= {};
    const former = this.#found.metadata.annotations?.[ETCD_ANNOTATION];
    this.#former = former === undefined ? undefined : (JSON.parse(former) as FormerEtcd);
  }

  get formerEtcd(): EtcdRelease | undefined {
    return this.#former && { image: this.#former.image, version: this.#former.version };
  }

  /** The version of the etcd that the cluster must be able to return to. undefined if there is no trial. */
  get trialVersion(): string | undefined {
    if (this.#former !== undefined) return this.#former.isTrial === true ? this.#former.version : undefined;
    return this.namesQuorate ? undefined : readAdoption(this.#node).etcd?.version;
  }

  /** The series of etcd that kubeadm installs by default with the cluster's version of Kubernetes. */
  get defaultEtcd(): string | undefined {
    const minor = Number(/^v?1\.(\d+)/.exec(this.#config.kubernetesVersion ?? '')?.[1]);
    return DEFAULT_ETCD.findLast(({ since }) => since <= minor)?.series;
  }

  /** Whether the configuration names a version, which kubeadm then never changes. */
  get isPinned(): boolean {
    return Boolean(this.#local.imageTag);
  }

  /** Empty where kubeadm's default applies. */
  get image(): string {
    const { imageRepository = '', imageTag = '' } = this.#local;
    return imageRepository + imageTag === '' ? '' : `${imageRepository}/etcd:${imageTag}`;
  }

  get namesQuorate(): boolean {
    return isQuorateImage(this.#node, this.image);
  }

  get flags(): Entry[] {
    const { extraArgs = [] } = this.#local;
    return Array.isArray(extraArgs) ? extraArgs : Object.entries(extraArgs).map(([name, value]) => ({ name, value }));
  }

  /** The backup's variables that only this node's manifest has, because they are secret. */
  get omittedSecrets(): string[] {
    const { flags, variables } = this.#node.read();
    if (flags['backup-to']?.startsWith('s3:') !== true) return [];
    return Object.entries(variables)
      .filter(([name, value]) => isSecret(name, value) && !this.#variables.some((each) => each.name === name))
      .map(([name]) => name);
  }

  /** Names the image that this node runs. */
  useQuorate(): this {
    const { image } = this.#node.read();
    const { etcd } = readAdoption(this.#node);
    const { imageRepository, imageTag } = this.#local;
    const hadClusterState = this.flags.some(({ name }) => name === CLUSTER_STATE);
    if (etcd !== undefined && !this.namesQuorate)
      this.#former ??= {
        ...etcd,
        isTrial: true,
        hadClusterState,
        variables: this.#variables.filter(isCopiedVariable),
        ...(imageRepository && { imageRepository }),
        ...(imageTag && { imageTag }),
      };
    Object.assign(this.#local, requireSplit(image));
    if (!hadClusterState) this.#setFlags([...this.flags, { name: CLUSTER_STATE, value: 'existing' }]);
    return this;
  }

  setTrial(isTrial: boolean): this {
    this.#former &&= { ...this.#former, isTrial };
    return this;
  }

  /** `version` is that of the etcd that this node runs. */
  useEtcd(version: string): this {
    const { image } = this.#node.read();
    if (this.namesQuorate || this.#former !== undefined) {
      // kubeadm's default may have moved on, and etcd cannot skip a minor version.
      const isDefault = this.defaultEtcd === undefined || minorOf(`${this.defaultEtcd}.0`) === minorOf(version);
      const former = this.#former?.image === image ? this.#former : undefined;
      const { imageRepository, imageTag } =
        former && (isDefault || former.imageTag) ? former : requireSplit(image.replace(/@.*/, ''));
      this.#translateFlags(version);
      Object.assign(this.#local, { imageRepository, imageTag });
      const kept = this.#variables.filter((entry) => !isCopiedVariable(entry));
      const restored = (this.#former?.variables ?? []).filter(({ name }) => !kept.some((each) => each.name === name));
      this.#setVariables([...kept, ...restored]);
    }
    const added = this.#former?.hadClusterState === false ? CLUSTER_STATE : undefined;
    this.#former = undefined;
    this.#setFlags(this.flags.filter(({ name }) => !isOwnOption(name) && name !== added));
    this.#setVariables(this.#variables.filter(({ name }) => name !== CREDENTIALS_VARIABLE));
    return this;
  }

  /** Copies quorate's own flags, the flags in `names` and the backup's public variables from this node's manifest. */
  useSettings(names: readonly string[]): this {
    const manifest = this.#node.read();
    const { flags, variables } = manifest;
    const isCopied = (name: string): boolean => isCopiedFlag(name, names);
    const copied = Object.entries(flags).flatMap(([name, value]) =>
      isCopied(name) ? { name, value: escape(value) } : [],
    );
    this.#setFlags([...this.flags.filter(({ name }) => !isCopied(name)), ...copied]);
    const needed = Object.entries(variables)
      .map(([name, value]) => ({ name, value: escape(value) }))
      .filter(isCopiedVariable);
    if (needed.length === 0 || flags['backup-to']?.startsWith('s3:') !== true) return this;
    if (this.#isOldFormat) throw new Error("its format v1beta3 cannot hold the backup's variables: upgrade kubeadm");
    const kept = this.#variables.filter(({ name }) => !needed.some((each) => each.name === name));
    this.#setVariables([...kept, ...needed]);
    return this;
  }

  /** Returns whether anything had to change. It fails if the ConfigMap has changed since it was read. */
  save(): boolean {
    const { metadata, data } = this.#found;
    const text = stringify(this.#config, { version: '1.1', indentSeq: false, lineWidth: 0 });
    const former = this.#former && JSON.stringify(this.#former);
    const isSame = isDeepStrictEqual(parse(text), parse(data.ClusterConfiguration));
    if (isSame && former === metadata.annotations?.[ETCD_ANNOTATION]) return false;
    metadata.annotations = { ...metadata.annotations, [ETCD_ANNOTATION]: former };
    data.ClusterConfiguration = text;
    this.#kubectl(['replace', '--filename=-'], JSON.stringify(this.#found));
    return true;
  }

  /** Throws unless `save` would be allowed. */
  checkWritable(): void {
    this.#kubectl(['replace', '--filename=-', '--dry-run=server'], JSON.stringify(this.#found));
  }

  #translateFlags(version: string): void {
    const present = (name: string): string => findOption(name)?.name ?? name;
    const flags = Object.fromEntries(this.flags.map(({ name, value = '' }) => [present(name), value]));
    for (const [name, value] of changesForEtcd(flags, version)) {
      const others = this.flags.filter((flag) => present(flag.name) !== present(name));
      this.#setFlags(value === undefined ? others : [...others, { name, value }]);
    }
  }

  get #isOldFormat(): boolean {
    return this.#config.apiVersion?.endsWith('v1beta3') === true;
  }

  get #variables(): Entry[] {
    return this.#local.extraEnvs ?? [];
  }

  #setFlags(flags: Entry[]): void {
    const asMap = Object.fromEntries(flags.map(({ name, value = '' }) => [name, value]));
    this.#local.extraArgs = flags.length === 0 ? undefined : this.#isOldFormat ? asMap : flags;
  }

  #setVariables(variables: Entry[]): void {
    this.#local.extraEnvs = variables.length === 0 ? undefined : variables;
  }

  #kubectl(words: readonly string[], input?: string): string {
    const access = [`--kubeconfig=${join(this.#node.dir, 'admin.conf')}`, '--request-timeout=10s'];
    return run('kubectl', [...access, '--namespace=kube-system', ...words], input);
  }
}

/** Nodes and bootstrap tokens can read the ConfigMap, so it gets no secret. */
function isCopiedVariable({ name, value }: Entry): boolean {
  if (value === undefined || isSecret(name, value)) return false;
  return name === CREDENTIALS_VARIABLE || name in backupVariables({ [name]: value });
}

function requireSplit(image: string): KubeadmImage {
  const parts = splitImage(image);
  if (parts === undefined) throw new Error(`kubeadm needs a name like REPOSITORY/etcd:3.7.4-0, and not ${image}`);
  return parts;
}

/** Advice on the patches that each kubeadm command needs; undefined if it needs none. */
export function patchAdvice(node: NodeFiles): string | undefined {
  const manifest = node.read();
  const dir = backupFolderOf(manifest.flags['backup-to']);
  if (dir === undefined) return undefined;
  const patches =
    manifest.volumePath(BACKUP_VOLUME) === undefined ? 'your patch' : `--patches ${shellWord(node.patchesDir)}`;
  return `kubeadm does not remember the mount of ${dir}: give ${patches} to every \`kubeadm upgrade\` and \`kubeadm join\``;
}

/** Whether useSettings(names) copies the flag. */
export function isCopiedFlag(name: string, names: readonly string[]): boolean {
  return isOwnOption(name) || names.includes(findOption(name)?.name ?? name);
}
