/** The conditions that the node's files and volumes must meet. Each check throws a Refusal, or returns what it has found. */
import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { codeOf, messageOf } from '#core/base/thrown.ts';
import { MEMBER_DIR } from '#member/bootstrap/directory/data-directory.ts';
import type { Installed } from '../config-file.ts';
import { hasData, treeBytes } from '../files.ts';
import { shellWord } from '#core/base/shell-word.ts';
import { checkDiskSpace, nearestExisting } from '../preflight.ts';
import { Refusal } from '../steps.ts';
import type { MemberView } from '../view.ts';
import { runsQuorate } from './checks.ts';
import type { NodeFiles } from './node-files.ts';
import { isShared } from './settings.ts';

/** A file or folder by which each is recognized, and what it would do. */
const MANAGERS: Readonly<Record<string, string>> = {
  'etc/kubernetes/kubelet.env': 'kubespray writes the manifest and kubeadm-config from its inventory',
  'run/cluster-api': 'Cluster API replaces nodes and writes kubeadm-config from its KubeadmControlPlane',
  'var/lib/minikube': '`minikube start` may write the manifest again',
  'var/lib/rancher/k3s/server': 'k3s has its own etcd built in',
  'var/lib/rancher/rke2/server': 'RKE2 opens the data directory with its own etcd',
  'var/lib/k0s': 'k0s runs its own etcd',
  'opt/kops': 'kOps runs its own etcd through etcd-manager',
};

/** What would undo an adoption. */
export function managerWarnings(node: NodeFiles): string[] {
  const warnings = Object.entries(MANAGERS)
    .filter(([path]) => existsSync(node.pathOf(path)))
    .map(
      ([path, effect]) =>
        `this node has /${path}, and ${effect}: see "Where quorate can replace etcd" in docs/kubernetes.md`,
    );
  const dir = node.hasMember ? node.read().flags['data-dir'] : undefined;
  if (dir === undefined || isShared(node.read(), dir)) return warnings;
  const live = node.read().hostPathOf(dir);
  return [
    ...warnings,
    `the data is in ${live}, and \`kubeadm upgrade\` would mount ${dir} instead: move the data there before an upgrade`,
  ];
}

export function checkNoCopies(node: NodeFiles): void {
  const { copies } = node;
  if (copies.length === 0) return;
  const command = ['mv', ...copies, `${node.dir}/`].map(shellWord).join(' ');
  throw new Refusal(
    node.hasMember
      ? `the kubelet would run a copy of the manifest in place of etcd.yaml: run \`${command}\``
      : `the member's manifest is ${copies.join(' or ')}: rename it to etcd.yaml`,
  );
}

/** Root, too, cannot write a read-only volume or an immutable file. */
export function checkWritable(node: NodeFiles, { config: { dataDir, walDir } }: Installed): string {
  if (!hasData(dataDir))
    throw new Refusal(
      `${dataDir} holds no data: correct the manifest's hostPath, or see \`quorate recover\` and \`quorate join\``,
    );
  for (const path of [node.manifestFile, dirname(node.manifestFile), node.stateDir, node.savesDir, dataDir, walDir].map(
    nearestExisting,
  )) {
    try {
      accessSync(path, constants.W_OK);
    } catch (error) {
      throw new Refusal(
        `cannot write ${path} (${String(codeOf(error))}): run as root, and check its mount and \`lsattr\``,
      );
    }
  }
  return `the manifest has no copy, and it and the data in ${dataDir} are writable`;
}

/** The data's volume must hold the converted database, that of a return, and perhaps the snapshot. */
export function checkSpace(
  { savesDir }: NodeFiles,
  { config: { dataDir } }: Installed,
  self: MemberView | undefined,
): string {
  const bytes = self?.state?.databaseBytes ?? treeBytes(join(dataDir, MEMBER_DIR));
  // etcd's snapshot is its whole file, with the free pages.
  const snapshotBytes = self === undefined || runsQuorate(self) ? bytes : (self.state?.fileBytes ?? bytes);
  const isOneVolume = statSync(nearestExisting(dataDir)).dev === statSync(nearestExisting(savesDir)).dev;
  try {
    checkDiskSpace(dataDir, bytes, isOneVolume ? snapshotBytes : bytes);
    checkDiskSpace(savesDir, 0, snapshotBytes);
  } catch (error) {
    const defrag = snapshotBytes > 1.5 * bytes ? ', or shrink the snapshot with `etcdctl defrag`' : '';
    throw new Refusal(`${messageOf(error)} for a snapshot, the conversion and a return: free some space${defrag}`);
  }
  return 'there is disk space for a snapshot, the conversion and a return';
}
