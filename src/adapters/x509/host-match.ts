/** Matches host names by the rules of Go, and so of etcd. OpenSSL and Node each have others. */
import type { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import { plainAddress, withoutZone } from '#core/base/ip-address.ts';
import { hostMismatch, namesOf, shortAddress } from './certificate-names.ts';
import { certificateFromDer } from './pem.ts';
import { CertificateRefusal } from './verify-socket.ts';

const LABEL = /^\w[\w-]*$/;

/** Only the alternative names count. A wildcard stands for the whole first label, and a malformed name only for itself. */
export function isFor(certificate: X509Certificate, host: string): boolean {
  const { names, addresses } = namesOf(certificate);
  const address = host.replace(/^\[(.*)\]$/, '$1');
  if (isIP(address) !== 0)
    return addresses.map(plainAddress).includes(plainAddress(shortAddress(withoutZone(address))));
  if (host === '' || host === '.') return false;
  const labels = withoutFinalDot(host).split('.');
  const matching = [host];
  if (labels.every((label) => LABEL.test(label))) {
    matching.push(labels.join('.'));
    if (labels.length > 1) matching.push(labels.with(0, '*').join('.'));
  }
  return names.some((name) => matching.map(lowerAscii).includes(lowerAscii(name)));
}

/** The name in a ClientHello. It is empty for an address. Go's server aborts the handshake at a final dot. */
export function serverNameFor(host: string): string {
  return isIP(host) === 0 ? withoutFinalDot(host) : '';
}

/** Options for a dial that expects a certificate for `host`. `whyRefused` may reject one that matches. */
export function expectingHost(
  host: string,
  whyRefused?: (certificate: X509Certificate) => string | undefined,
): Pick<ConnectionOptions, 'servername' | 'checkServerIdentity'> {
  return {
    servername: serverNameFor(host),
    checkServerIdentity: (_sent, { raw }) => {
      const certificate = certificateFromDer(raw);
      const reason = isFor(certificate, host) ? whyRefused?.(certificate) : hostMismatch(certificate, host);
      return reason === undefined ? undefined : new CertificateRefusal(reason);
    },
  };
}

function withoutFinalDot(host: string): string {
  return host.replace(/\.$/, '');
}

function lowerAscii(text: string): string {
  return text.replaceAll(/[A-Z]/g, (letter) => letter.toLowerCase());
}
