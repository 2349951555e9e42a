/** TLS for all connections of a run, those between members too. */
import type { CertificateFolder } from '../../test/support/certificates.ts';
import { useTls } from '../load/client-tls.ts';

/** Enables TLS for all later clients, and returns the flags that servers need. */
export async function secure(certificates: CertificateFolder, isMutual: boolean): Promise<readonly string[]> {
  const authority = await certificates.authority('bench');
  const issued = await authority.issue('server');
  const { cert, key } = await authority.issue('kube-apiserver-etcd-client', { usages: ['client'] });
  useTls({ ca: authority.cert, ...(isMutual && { cert, key }) });
  return [
    `--cert-file=${issued.certFile}`,
    `--key-file=${issued.keyFile}`,
    ...(isMutual ? ['--client-cert-auth', `--trusted-ca-file=${authority.caFile}`] : []),
    ...authority.peerFlags(issued),
  ];
}
