/** Examines an advertised peer URL. etcd serves its whole gRPC API there, under the peers' TLS settings. */
import { X509Certificate } from 'node:crypto';
import { isOnlyForClients } from '#adapters/x509/peer-usage.ts';
import { readCertificates as certificatesIn } from '#adapters/x509/pem.ts';
import { known, Missing, type Observed, type PeerPort } from '../../doctor/facts.ts';
import { messageOf } from '#core/base/thrown.ts';
import { tlsFiles } from '../client/channel.ts';
import { HttpClient } from '../client/http.ts';
import type { ConnectionSettings } from '../client/options.ts';
import type { Route } from '../client/routes.ts';
import { readCertificates } from './http-facts.ts';
import { readAnonymously } from './prober.ts';

const SKIPPED = new Missing('skipped');
/** The errors with which a TLS server rejects a client after the client has finished its handshake. */
const REJECTED = /alert|ECONNRESET|EPIPE|socket hang up/i;

export interface PeerPortOptions {
  readonly checksCertificates: boolean;
  readonly checksAccess: boolean;
  /** False for a quorate member, which serves no gRPC on this port. */
  readonly mayServeKeys: boolean;
}

export async function examinePeerPort(
  route: Route,
  settings: ConnectionSettings,
  { checksCertificates, checksAccess, mayServeKeys }: PeerPortOptions,
): Promise<PeerPort> {
  // The peers may have their own CA. Nothing secret is sent.
  const anonymous = { ...settings, cert: '', key: '', skipVerify: true };
  const [certificates, access] = await Promise.all([
    checksCertificates ? readCertificates(route, settings) : SKIPPED,
    checksAccess ? accessOf(route, anonymous, mayServeKeys) : SKIPPED,
  ]);
  const port = { url: route.endpoint, certificates, access };
  const cert = access === 'closed' ? tlsFiles(settings).cert : null;
  if (cert === null || !isOnlyForClients(new X509Certificate(certificatesIn(cert)[0]))) return port;
  return { ...port, admitsClient: await admits(route, { ...settings, skipVerify: true }) };
}

async function accessOf(
  route: Route,
  settings: ConnectionSettings,
  mayServeKeys: boolean,
): Promise<PeerPort['access']> {
  const isAdmitted = await admits(route, settings);
  if (isAdmitted instanceof Missing) return isAdmitted;
  if (!isAdmitted) return 'closed';
  return mayServeKeys && known(await readAnonymously(route, settings)) === 'nothing' ? 'keys' : 'open';
}

async function admits(route: Route, settings: ConnectionSettings): Promise<Observed<boolean>> {
  const client = new HttpClient(route, { ...settings, commandTimeoutMs: settings.dialTimeoutMs });
  try {
    await client.get('/version');
    return true;
  } catch (error) {
    const reason = messageOf(error).trim();
    return route.isTls && REJECTED.test(reason) ? false : new Missing(reason);
  } finally {
    client.close();
  }
}
