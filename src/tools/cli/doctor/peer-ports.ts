/** Examines an advertised peer URL. etcd serves its whole gRPC API there, under the peers' TLS settings. */
import { known, Missing, type PeerPort } from '../../doctor/facts.ts';
import { messageOf } from '#core/base/thrown.ts';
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
  return { url: route.endpoint, certificates, access };
}

async function accessOf(
  route: Route,
  settings: ConnectionSettings,
  mayServeKeys: boolean,
): Promise<PeerPort['access']> {
  const client = new HttpClient(route, { ...settings, commandTimeoutMs: settings.dialTimeoutMs });
  try {
    await client.get('/version');
  } catch (error) {
    const reason = messageOf(error).trim();
    return route.isTls && REJECTED.test(reason) ? 'closed' : new Missing(reason);
  } finally {
    client.close();
  }
  return mayServeKeys && known(await readAnonymously(route, settings)) === 'nothing' ? 'keys' : 'open';
}
