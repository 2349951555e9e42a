/** What a local kube-apiserver needs besides its store. */
import type { Authority, CertificateFolder, Issued } from '../../../support/certificates.ts';

/** The administrator's bearer token. */
export const TOKEN = 'compliance';

/** `accounts` signs the tokens of service accounts. */
export async function servingFlags(
  folder: CertificateFolder,
  authority: Authority,
  accounts: Issued,
  port: number,
): Promise<string[]> {
  const serving = await authority.issue('apiserver', { hosts: ['127.0.0.1', 'localhost', '10.96.0.1'] });
  const tokens = folder.write('tokens.csv', `${TOKEN},admin,admin,system:masters\n`);
  return [
    '--bind-address=127.0.0.1',
    `--secure-port=${port}`,
    `--tls-cert-file=${serving.certFile}`,
    `--tls-private-key-file=${serving.keyFile}`,
    `--token-auth-file=${tokens}`,
    '--authorization-mode=RBAC',
    '--service-cluster-ip-range=10.96.0.0/16',
    '--service-account-issuer=https://kubernetes.default.svc',
    `--service-account-key-file=${accounts.certFile}`,
    `--service-account-signing-key-file=${accounts.keyFile}`,
    '--allow-privileged',
    '--profiling=false',
  ];
}
