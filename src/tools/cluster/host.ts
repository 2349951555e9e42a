/** The machine that a command sets up: where its files are, who runs the member, and what starts it. */
import { join } from 'node:path';
import type { SettingsStore } from './settings-store.ts';

export interface Owner {
  readonly uid: number;
  readonly gid: number;
  /** Supplementary groups. */
  readonly groups?: readonly number[];
}

export interface Layout {
  readonly configDir: string;
  readonly configFile: string;
  /** Outside `pkiDir`, and never readable by the service's user. */
  readonly caKey: string;
  readonly pkiDir: string;
  readonly caCertificates: string;
  readonly backupKey: string;
  /** The variables that the backup needs, such as S3 credentials. */
  readonly environmentFile: string;
  /** Copies of the client certificates that were issued here. */
  readonly clientsDir: string;
  readonly recordFile: string;
  /** Unless the configuration file names another. */
  readonly dataDir: string;
  readonly certificates: CertificateSource;
  /** Set on a kubeadm node, where `configFile` is a manifest. storeOf() returns the store of any layout. */
  readonly pod?: SettingsStore;
}

export interface KeyPair {
  readonly cert: string;
  readonly key: string;
}

export interface CertificateSource {
  /** Another program issues and renews them, so the commands need no key of the CA. */
  readonly isExternal: boolean;
  readonly pairs: Readonly<Record<Role, KeyPair>>;
  /** Set if the peer ports do not accept the client's pair. */
  readonly forPeers?: (KeyPair & { readonly cacert: string }) | undefined;
}

/** Every method of a host and of its parts is idempotent. */
export interface Host extends Supervisor {
  readonly layout: Layout;
  /** The command line that runs quorate. */
  readonly program: readonly string[];
  readonly unit?: ServiceUnit;
  /** Absent if the certificates are external. */
  installRenewalTimer?(): void;
  /** Whether an IP address or a host name leads to one of this machine's interfaces. */
  hasAddress(address: string): Promise<boolean>;
  /** undefined if that is unknown. */
  isClockSynchronized?(): boolean | undefined;
}

/** The systemd unit, which confines the member. */
export interface ServiceUnit {
  /** Throws if the unit hides the program or one of these folders. It does not access them, because a mount may hang. */
  checkPaths(...dirs: readonly (string | undefined)[]): void;
  /** Throws if the service's user could not reach the program, its configuration, or these local folders. */
  checkRights(dirs: readonly string[]): void;
  install(): void;
  /** Lets the service write these folders from its next start on. Returns whether that changed its unit. */
  allowWrites(dirs: readonly string[]): boolean;
}

/** Starts and stops the member: systemd, the kubelet, or the operator. */
export interface Supervisor {
  /** False in a folder, where the operator starts the member, and the machine may hold other members. */
  readonly isManaged: boolean;
  /** Where the operator finds the member's log. */
  readonly logHint: string;
  /** Creates the service's user if it is missing. undefined: the member runs as the current user. */
  serviceUser(): Owner | undefined;
  /** Starts the member now and at boot. Does not wait until it serves. */
  start(): void;
  /** Stops the member, and keeps it from starting at boot. */
  stop(dataDir: string): Promise<void>;
  /** Stops the running member until `resume`. Whether it starts at boot stays as it is. */
  pause(dataDir: string): Promise<void>;
  resume(): void;
  /** Whether a process holds the data directory. */
  isRunning(dataDir: string): boolean;
  /** Whether the member has exited repeatedly since `start` or `resume`. */
  isFailing(): boolean;
  /** Only on a host that restarts the member by itself when its configuration changes: whether it has done so. */
  isCurrent?(): boolean;
  /** Only on such a host: whether it may start the member at any time, as after a back-off. */
  mayStart?(): boolean;
}

export function layoutOf(configDir: string, dataDir: string): Layout {
  const pkiDir = join(configDir, 'pki');
  const pairs = { server: pairIn(pkiDir, 'server'), peer: pairIn(pkiDir, 'peer'), client: pairIn(pkiDir, 'client') };
  const caCertificates = join(pkiDir, 'ca.crt');
  return {
    configDir,
    configFile: join(configDir, 'quorate.yaml'),
    caKey: join(configDir, 'ca.key'),
    pkiDir,
    caCertificates,
    backupKey: join(pkiDir, 'backup.key'),
    environmentFile: join(configDir, 'backup.env'),
    clientsDir: join(configDir, 'clients'),
    recordFile: join(configDir, 'operation.json'),
    dataDir,
    certificates: { isExternal: false, pairs, forPeers: { cacert: caCertificates, ...pairs.peer } },
  };
}

export const SYSTEM_LAYOUT: Layout = layoutOf('/etc/quorate', '/var/lib/quorate/data');

/** kubeadm's folder. */
export function kubernetesDir(): string {
  return process.env['QUORATE_KUBERNETES_DIR'] || '/etc/kubernetes';
}

export const ROLES = ['server', 'peer', 'client'] as const;
export type Role = (typeof ROLES)[number];

export function pairOf({ certificates }: Layout, role: Role): KeyPair {
  return certificates.pairs[role];
}

export function pairIn(dir: string, name: string): KeyPair {
  return { cert: join(dir, `${name}.crt`), key: join(dir, `${name}.key`) };
}
