/** The settings of Bitnami's etcd image. One that protects data or access is honoured, or refused by name. */
import { join, resolve } from 'node:path';
import { messageOf } from '#core/base/thrown.ts';
import type { Environment } from '#adapters/config/environment.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { Container } from './container.ts';
import { BITNAMI_DATA_DIR, hasUnnamedDataDir, isOnVolume, overlookedData } from './data-paths.ts';

export const PASSWORD = 'ETCD_ROOT_PASSWORD';
export const ALLOW_NONE = 'ALLOW_NONE_AUTHENTICATION';
const IMPLICIT_CONFIG_FILE = '/opt/bitnami/etcd/conf/etcd.yaml';
/** Only Bitnami's scripts read these. */
const SCRIPT_VARIABLES: readonly string[] = [
  PASSWORD,
  ALLOW_NONE,
  'ETCD_CLUSTER_DOMAIN',
  'ETCD_DISASTER_RECOVERY',
  'ETCD_EXTRA_AUTH_FLAGS',
  'ETCD_INIT_SNAPSHOT_FILENAME',
  'ETCD_INIT_SNAPSHOTS_DIR',
  'ETCD_ON_K8S',
  'ETCD_START_FROM_SNAPSHOT',
];
/** For each of these, `<variable>_FILE` may name a file with its value. */
const FILE_FORMS: readonly string[] = [
  ...SCRIPT_VARIABLES,
  'ETCD_ADVERTISE_CLIENT_URLS',
  'ETCD_AUTO_TLS',
  'ETCD_CERT_FILE',
  'ETCD_CLIENT_CERT_AUTH',
  'ETCD_INITIAL_ADVERTISE_PEER_URLS',
  'ETCD_INITIAL_CLUSTER',
  'ETCD_INITIAL_CLUSTER_STATE',
  'ETCD_INITIAL_CLUSTER_TOKEN',
  'ETCD_KEY_FILE',
  'ETCD_LISTEN_CLIENT_URLS',
  'ETCD_LISTEN_PEER_URLS',
  'ETCD_LOG_LEVEL',
  'ETCD_NAME',
  'ETCD_PEER_AUTO_TLS',
  'ETCD_TRUSTED_CA_FILE',
];

/** Replaces each `_FILE` form with its variable. Throws for an unreadable or empty file. */
export function withFileForms(given: Environment, container: Container): Environment {
  const env = { ...given };
  for (const variable of FILE_FORMS) {
    const path = env[`${variable}_FILE`];
    if (!path) continue;
    try {
      env[variable] = container.readText(path).replace(/\n+$/, '');
      if (env[variable] === '') throw new Error('the file is empty');
    } catch (error) {
      throw new Error(`${variable}_FILE=${path}: ${messageOf(error)}`, { cause: error });
    }
    Reflect.deleteProperty(env, `${variable}_FILE`);
  }
  return env;
}

/** Bitnami's image does not start without one of these. */
export function isForBitnami(env: Environment): boolean {
  return env[PASSWORD] !== undefined || env[ALLOW_NONE] !== undefined;
}

export function withoutScriptVariables(env: Environment): Environment {
  return Object.fromEntries(Object.entries(env).filter(([variable]) => !SCRIPT_VARIABLES.includes(variable)));
}

export function isYes(value: string | undefined): boolean {
  return /^(?:yes|true|1)$/i.test(value?.trim() ?? '');
}

/** Throws for settings that the server would not see. */
export function checkSources(env: Environment, hasConfigFile: boolean, container: Container): void {
  const generated = Object.keys(env).filter((variable) => variable.startsWith('ETCD_CFG_') && env[variable]);
  if (generated.length > 0) {
    throw new Error(
      `${generated.join(', ')}: this image does not generate a configuration file. Use etcd's own variables, such as ETCD_NAME for ETCD_CFG_NAME`,
    );
  }
  if (!hasConfigFile && container.exists(IMPLICIT_CONFIG_FILE)) {
    throw new Error(
      `${IMPLICIT_CONFIG_FILE} exists, and a configuration file replaces all of etcd's variables. If it is complete, with data-dir ` +
        `and initial-cluster, set ETCD_CONFIG_FILE=${IMPLICIT_CONFIG_FILE}. Otherwise move its settings to variables, and remove it`,
    );
  }
}

/** Throws if Bitnami's image would protect the data or the access in a way that this start does not. */
export function checkProtection(env: Environment, config: ServerConfig, container: Container): void {
  const dataDir = resolve(container.workingDir, config.dataDir);
  if (isForBitnami(env) && !isYes(env[ALLOW_NONE]) && !env[PASSWORD] && config.auth.rootPasswordFile === undefined)
    throw new Error(`${PASSWORD} is empty or not set: set it, or allow anyone to write with ${ALLOW_NONE}=yes`);
  if (env[PASSWORD] && config.auth.rootPasswordFile !== undefined)
    throw new Error(`both ${PASSWORD} and --root-password-file are set: remove one`);
  if (isYes(env['ETCD_DISASTER_RECOVERY'])) {
    throw new Error(
      "ETCD_DISASTER_RECOVERY (disasterRecovery) is not supported. Return to Bitnami's image before another member restarts, " +
        'which would erase its data. Then turn the setting off, and switch again (docs/bitnami.md)',
    );
  }
  // Bitnami's image also ignores the snapshot once there is data.
  if (isYes(env['ETCD_START_FROM_SNAPSHOT']) && !container.hasData(dataDir)) {
    throw new Error(
      `ETCD_START_FROM_SNAPSHOT (startFromSnapshot) is not supported, and ${dataDir} has no data: ` +
        'run `quorate snapshot restore` for that directory, or turn the setting off',
    );
  }
  // Newer releases of Bitnami's image ignore ETCD_DATA_DIR.
  if (overlookedData(config, container).includes(BITNAMI_DATA_DIR)) {
    throw new Error(
      `the data directory ${dataDir} is empty, but ${BITNAMI_DATA_DIR} has data: make that the data directory, or unmount it`,
    );
  }
  // A configuration file without data-dir hides the entry point's default.
  if (hasUnnamedDataDir(config) && isOnVolume(BITNAMI_DATA_DIR, container) && !isOnVolume(dataDir, container)) {
    throw new Error(
      `the data directory ${dataDir} is on no volume, but ${BITNAMI_DATA_DIR} is: make that the data directory, or unmount it`,
    );
  }
  const log = join(dataDir, '..', 'member_removal.log');
  const removed = container.exists(log) ? /^Member\s+(\w+)\s+removed/m.exec(container.readText(log))?.[1] : undefined;
  if (removed !== undefined) {
    throw new Error(
      `${log} records that Bitnami's preStop hook has removed member ${removed}. If the other members still run etcd, return to ` +
        "Bitnami's image, which adds it again, and set removeMemberOnContainerTermination=false before the next switch. " +
        'If they run quorate, keep this image: once `etcdctl member add` has added this member, delete its claim and its pod (docs/bitnami.md)',
    );
  }
}
