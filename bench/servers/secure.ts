/** TLS for all connections of a run, those between members too. */
import type { CertificateFolder } from '../../test/support/certificates.ts';
import { useTls } from '../load/client-tls.ts';

/** Clients use it from here on. Returns the flags that servers need for it. */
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
