/**
 * Tells a member's certificate from an application's, where one CA issues both. The peer port checks no permissions, so
 * whoever it admits controls all data.
 *
 * A member's certificate also allows server authentication, and an application's does not. That is certain only for a CA
 * that the cluster commands created: etcd lets a member dial with a certificate that is only a client's.
 */
import { randomBytes, type X509Certificate } from 'node:crypto';
import type { TlsSettings } from '#core/ports/tls-settings.ts';
import { namesOf } from './certificate-names.ts';
import { readCertificate } from './certificate.ts';
import { allowsUsage } from './trust-store.ts';

/** Every release has named its CAs so. */
const OWN_CA = /^CN=quorate-ca-[0-9a-f]{8}$/;

/** Verifiers find an issuer by its name, so the two CAs of a rotation need different names. */
export function newCaName(): string {
  return `quorate-ca-${randomBytes(4).toString('hex')}`;
}

export function isOnlyForClients(certificate: X509Certificate): boolean {
  return !allowsUsage(readCertificate(certificate), 'server');
}

/**
 * Returns why the peer port rejects a verified certificate, or undefined.
 *
 * @param dialing returns the certificate with which this member dials its peers
 */
export function whyNoPeer(
  { peerUsage, allowedCommonNames, allowedHostnames }: TlsSettings,
  presented: X509Certificate,
  dialing: () => X509Certificate,
): string | undefined {
  if (peerUsage === 'client' || !isOnlyForClients(presented)) return undefined;
  if (peerUsage === 'auto') {
    const isChosenByName = allowedCommonNames.length + allowedHostnames.length > 0;
    if (isChosenByName || !OWN_CA.test(presented.issuer) || resembles(presented, dialing())) return undefined;
  }
  return (
    "the certificate does not allow server authentication, so it is a client's and not a member's: " +
    'if a member dials with it, set --peer-cert-usage=client'
  );
}

/** Where members dial with separate client certificates, only their hosts set them apart: `certs issue` lists none. */
function resembles(presented: X509Certificate, own: X509Certificate): boolean {
  return isOnlyForClients(own) && (listsHosts(presented) || !listsHosts(own));
}

function listsHosts(certificate: X509Certificate): boolean {
  const { names, addresses } = namesOf(certificate);
  return names.length + addresses.length > 0;
}
