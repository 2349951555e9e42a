/** TLS for all connections of a case, those between members too. */
import type { CertificateFolder } from '../../test/support/certificates.ts';
import { useTls } from '../load/client-tls.ts';
import type { ServerSpec } from './server.ts';

export type TlsMode = 'off' | 'server' | 'mutual';

/** Returns a function that sets the mode for all later clients, and adds it to the servers. Certificates are issued on demand. */
export function tlsSwitch(
  certificates: CertificateFolder,
): (specs: readonly ServerSpec[], mode: TlsMode) => Promise<readonly ServerSpec[]> {
  const issue = async () => {
    const authority = await certificates.authority('bench');
    const server = await authority.issue('server');
    return { authority, server, client: await authority.issue('kube-apiserver-etcd-client', { usages: ['client'] }) };
  };
  let issued: ReturnType<typeof issue> | undefined;
  return async (specs, mode) => {
    useTls(undefined);
    if (mode === 'off') return specs;
    const { authority, server, client } = await (issued ??= issue());
    const isMutual = mode === 'mutual';
    useTls({ ca: authority.cert, ...(isMutual && { cert: client.cert, key: client.key }) });
    const flags = [
      `--cert-file=${server.certFile}`,
      `--key-file=${server.keyFile}`,
      ...(isMutual ? ['--client-cert-auth', `--trusted-ca-file=${authority.caFile}`] : []),
      ...authority.peerFlags(server),
    ];
    const clientFiles = { caFile: authority.caFile, certFile: client.certFile, keyFile: client.keyFile };
    return specs.map((spec) => ({ ...spec, flags, hasSecurePeers: true, ...(isMutual && { clientFiles }) }));
  };
}
