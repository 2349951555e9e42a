/** OpenSSL's security level, which Node's TLS takes only as a part of its `ciphers` option. */

/** Admits RSA keys from 1,024 bits, as etcd does. Shorter keys and certificates signed with MD5 or SHA-1 are still rejected. */
const SECURITY_LEVEL = '@SECLEVEL=1';
/** OpenSSL takes a level only beside a TLS 1.2 suite. This one needs a pre-shared key, so it is never negotiated. */
const UNUSABLE_SUITE = 'PSK-AES128-GCM-SHA256';

/** `ciphers`: OpenSSL's names, separated by colons. */
export function allowingWeakKeys(ciphers: string): string {
  const isTls13Only = ciphers.split(':').every((name) => name.startsWith('TLS_'));
  return [ciphers, ...(isTls13Only ? [UNUSABLE_SUITE] : []), SECURITY_LEVEL].join(':');
}
