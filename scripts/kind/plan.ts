/** Describes a Kind cluster on quorate: names, command lines and Kind's configuration. It has no side effects. */
import { join } from 'node:path';
import { parseAllDocuments, parse, stringify } from 'yaml';

export interface KindPlan {
  /** The Kind cluster's name, which prefixes its containers and volumes. */
  readonly name: string;
  /** The number of quorate members. */
  readonly size: number;
  readonly tls: boolean;
  /** Where files of this cluster are kept. */
  readonly dir: string;
  /** The Docker network, shared with Kind's nodes. */
  readonly network: string;
  readonly image: string;
  /** More flags for every member. */
  readonly flags?: readonly string[];
}

/** The command line of kind-up. */
export interface Wanted {
  readonly plan: KindPlan;
  /** Whether to build the image. False if the user named one, even under the default name. */
  readonly builds: boolean;
  readonly nodeImage: string | undefined;
  /** The path of the user's own Kind configuration. */
  readonly template: string | undefined;
}

/** Where a member's container finds its certificates. */
const PKI = '/etc/quorate/pki';
const CLIENT_PORT = 2379;
const PEER_PORT = 2380;
const METRICS_PORT = 2381;

export function memberNames({ name, size }: Pick<KindPlan, 'name' | 'size'>): string[] {
  return Array.from({ length: size }, (_, i) => `${name}-etcd-${i + 1}`);
}

/** The folder with a member's certificates, and that of the API server's. */
export function memberPki({ dir }: KindPlan, member: string): string {
  return join(dir, member);
}

export function apiServerPki({ dir }: KindPlan): string {
  return join(dir, 'api-server');
}

/** The configuration from which kind created the cluster. */
export function configFile({ dir }: KindPlan): string {
  return join(dir, 'kind-config.yaml');
}

export function endpoints(plan: KindPlan): string[] {
  return memberNames(plan).map((member) => `${scheme(plan)}://${member}:${CLIENT_PORT}`);
}

function scheme({ tls }: KindPlan): string {
  return tls ? 'https' : 'http';
}

/** The server's flags. */
export function memberFlags(plan: KindPlan, member: string): string[] {
  const peerUrl = (name: string): string => `${scheme(plan)}://${name}:${PEER_PORT}`;
  return [
    `--name=${member}`,
    `--listen-client-urls=${scheme(plan)}://0.0.0.0:${CLIENT_PORT}`,
    `--advertise-client-urls=${scheme(plan)}://${member}:${CLIENT_PORT}`,
    `--listen-peer-urls=${scheme(plan)}://0.0.0.0:${PEER_PORT}`,
    `--initial-advertise-peer-urls=${peerUrl(member)}`,
    `--initial-cluster=${memberNames(plan)
      .map((name) => `${name}=${peerUrl(name)}`)
      .join(',')}`,
    `--initial-cluster-token=${plan.name}`,
    `--listen-metrics-urls=http://0.0.0.0:${METRICS_PORT}`,
    // The same value as kubeadm's.
    '--watch-progress-notify-interval=5s',
    ...(plan.tls ? TLS_FLAGS : []),
    ...(plan.flags ?? []),
  ];
}

const TLS_FLAGS = [
  `--cert-file=${PKI}/server.crt`,
  `--key-file=${PKI}/server.key`,
  '--client-cert-auth',
  `--trusted-ca-file=${PKI}/ca.crt`,
  `--peer-cert-file=${PKI}/peer.crt`,
  `--peer-key-file=${PKI}/peer.key`,
  '--peer-client-cert-auth',
  `--peer-trusted-ca-file=${PKI}/ca.crt`,
];

/** For `docker exec MEMBER quorate doctor`. Of a member's certificates, only the peer's is also for a client. */
const TLS_CLIENT_ENV = [
  `ETCDCTL_ENDPOINTS=https://127.0.0.1:${CLIENT_PORT}`,
  `ETCDCTL_CACERT=${PKI}/ca.crt`,
  `ETCDCTL_CERT=${PKI}/peer.crt`,
  `ETCDCTL_KEY=${PKI}/peer.key`,
];

/** The arguments of `docker` that start a member. */
export function runArguments(plan: KindPlan, member: string): string[] {
  // Restart with the machine, as Kind's nodes do. Run as the user who owns the keys.
  const options = ['--network', plan.network, '--restart', 'unless-stopped', '--volume', `${member}:/var/lib/quorate`];
  if (plan.tls) {
    options.push('--user', '0:0', '--volume', `${memberPki(plan, member)}:${PKI}:ro`);
    options.push(...TLS_CLIENT_ENV.map((variable) => `--env=${variable}`));
  }
  return ['run', '--detach', '--name', member, ...options, plan.image, ...memberFlags(plan, member)];
}

interface KindConfig {
  name: string;
  nodes?: { role: string; extraMounts?: { hostPath: string; containerPath: string; readOnly: boolean }[] }[];
  kubeadmConfigPatches?: string[];
}

interface EtcdPatch {
  kind: string;
  etcd?: { external?: { endpoints: string[]; caFile?: string } };
}

/** The file of this repository that `kindConfig` starts from. */
export function templateFile({ tls }: Pick<KindPlan, 'tls'>): string {
  return tls ? 'deploy/kind/mutual-tls.yaml' : 'kind-config.yaml';
}

/** The template with this plan's names. Throws a TypeError if it cannot point the API server at the members. */
export function kindConfig(plan: KindPlan, template: string): string {
  const [document, ...more] = parseAllDocuments(template);
  if (document === undefined || more.length > 0) throw new TypeError('--config: one YAML document is expected');
  if (document.errors[0] !== undefined) throw new TypeError(`--config: ${document.errors[0].message}`);
  const config = (document.toJS() ?? {}) as KindConfig;
  for (const node of config.nodes ?? []) {
    for (const mount of node.extraMounts ?? []) {
      mount.hostPath = mount.hostPath.replace('.cache/kind/quorate/api-server', apiServerPki(plan));
    }
  }
  const patches = (config.kubeadmConfigPatches ?? []).map((text) => parse(text) as EtcdPatch | null);
  const external = patches.findLast((patch) => patch?.etcd?.external)?.etcd?.external;
  if (external === undefined || plan.tls !== (external.caFile !== undefined)) {
    const plaintext = plan.tls && external !== undefined ? ', unless you add --no-tls' : '';
    throw new TypeError(
      `--config: kubeadmConfigPatches must set etcd.external as ${templateFile(plan)} does${plaintext}`,
    );
  }
  external.endpoints = endpoints(plan);
  return stringify({ ...config, name: plan.name, kubeadmConfigPatches: patches.map((patch) => stringify(patch)) });
}
