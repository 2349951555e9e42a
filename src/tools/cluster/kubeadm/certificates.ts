/** Finds the certificates with which the commands reach the member of a kubeadm node. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pairIn, type KeyPair, type Layout } from '../host.ts';
import type { NodeFiles } from './node-files.ts';

const PEER_RESTRICTIONS = ['peer-cert-allowed-cn', 'peer-cert-allowed-hostname', 'peer-cert-usage'];

export function certificatesOf(node: NodeFiles): Pick<Layout, 'caCertificates' | 'pkiDir' | 'certificates'> {
  const manifest = node.hasMember ? node.read() : undefined;
  const flags = manifest?.flags ?? {};
  const fileOf = (flag: string): string | undefined => {
    const path = flags[flag];
    return path ? (manifest?.hostPathOf(path) ?? path) : undefined;
  };
  const pairOf = (prefix: string): KeyPair | undefined => {
    const [cert, key] = [fileOf(`${prefix}cert-file`), fileOf(`${prefix}key-file`)];
    return cert === undefined || key === undefined ? undefined : { cert, key };
  };
  const caCertificates = fileOf('trusted-ca-file') ?? join(node.dir, 'pki/etcd/ca.crt');
  const pkiDir = dirname(caCertificates);
  const server = pairOf('') ?? pairIn(pkiDir, 'server');
  const peer = pairOf('peer-') ?? pairIn(pkiDir, 'peer');
  const clients = [pairIn(pkiDir, 'healthcheck-client'), pairIn(dirname(pkiDir), 'apiserver-etcd-client')];
  const client = clients.find(({ key }) => existsSync(key)) ?? server;
  const cacert = fileOf('peer-trusted-ca-file') ?? caCertificates;
  const isRestricted = cacert !== caCertificates || PEER_RESTRICTIONS.some((flag) => flag in flags);
  const forPeers = isRestricted ? { cacert, ...(pairOf('peer-client-') ?? peer) } : undefined;
  return { caCertificates, pkiDir, certificates: { isExternal: true, pairs: { server, peer, client }, forPeers } };
}
