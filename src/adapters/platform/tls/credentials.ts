/**
 * Loads certificates, keys and CAs for Node's TLS. Each file is checked separately, so that an error names the file.
 */
import { X509Certificate } from 'node:crypto';
import tls, { type SecureContextOptions } from 'node:tls';
import { must } from '#core/base/assert.ts';
import { allowingWeakKeys } from '#core/base/tls-ciphers.ts';
import type { KeyPairFiles, NamedFile, TlsSettings } from '#core/ports/tls-settings.ts';
import { FileBacked, FileProblem, type FileSource } from './file-backed.ts';
import { parseRevocationLists } from './revocation-list.ts';
import { privateKeyText, readCertificates, readPrivateKey } from '../../x509/pem.ts';
import { TrustStore } from '../../x509/trust-store.ts';

/** Used by both listeners and dialers. */
export type TlsCredentials = Omit<SecureContextOptions, 'ca'> & {
  readonly cert: string | undefined;
  readonly key: string | undefined;
  /** CA certificates in PEM. undefined: Node's bundled CAs. */
  readonly ca: string[] | undefined;
  /** The same CAs. */
  readonly trust: TrustStore;
};

export interface CredentialEvents {
  /** Called for each certificate in the files, whenever they are read. */
  readonly onCertificate: (certificate: X509Certificate, file: NamedFile) => void;
  readonly onReload: () => void;
  readonly onProblem: (problem: FileProblem) => void;
}

const FASTEST = 'TLS_AES_128_GCM_SHA256';
const NO_PAIR = { cert: undefined, key: undefined };

/** With `pair` undefined, no certificate is presented. Throws FileProblem. */
export function fileBackedCredentials(
  settings: TlsSettings,
  pair: KeyPairFiles | undefined,
  { onCertificate, ...events }: CredentialEvents,
): FileBacked<TlsCredentials> {
  return new FileBacked({ ...credentialSource(settings, pair, onCertificate), ...events });
}

/**
 * Rejects with the FileProblem that a start would meet. `read` resolves to undefined for a file that must not be read
 * again, which exempts the files that are loaded together with it.
 */
export async function checkTlsFiles(
  settings: TlsSettings,
  read: (path: string) => Promise<Buffer | undefined>,
): Promise<void> {
  const { own, dialing, selfSigned, revoked } = settings;
  // A start replaces a self-signed pair that it cannot use.
  const pairs = selfSigned === undefined ? [own, dialing] : [];
  const distinct = new Map(pairs.map((pair) => [JSON.stringify([pair?.certificate.path, pair?.key.path]), pair]));
  const sources: FileSource<unknown>[] = Array.from(distinct.values(), (pair) =>
    credentialSource(settings, pair, () => {}),
  );
  for (const { files, make } of revoked === undefined ? sources : [...sources, revocationSource(revoked)]) {
    const contents: Buffer[] = [];
    for (const file of files) {
      const content = await read(file.path).catch((error: unknown) => Promise.reject(new FileProblem(file, error)));
      if (content !== undefined) contents.push(content);
    }
    if (files.length > 0 && contents.length === files.length) make(contents);
  }
}

export function revocationSource(file: NamedFile): FileSource<ReadonlySet<string>> {
  return { files: [file], make: ([content]) => attempt(file, () => parseRevocationLists(content ?? new Uint8Array())) };
}

function credentialSource(
  settings: TlsSettings,
  pair: KeyPairFiles | undefined,
  onCertificate: CredentialEvents['onCertificate'],
): FileSource<TlsCredentials> {
  const { authorities } = settings;
  const pairFiles = pair === undefined ? [] : [pair.certificate, pair.key];
  const files = authorities === undefined ? pairFiles : [...pairFiles, authorities];
  return {
    files,
    make: (contents) => {
      const contentOf = (file: NamedFile): Buffer => must(contents[files.indexOf(file)], 'content of the file');
      const certificatesIn = (file: NamedFile): [string, ...string[]] =>
        attempt(file, () => readCertificates(contentOf(file)));
      const chain = pair && certificatesIn(pair.certificate);
      const { cert, key } = pair && chain ? checkedPair(pair, chain, contentOf(pair.key)) : NO_PAIR;
      const ca = authorities === undefined ? systemCas() : certificatesIn(authorities);
      for (const [file, pems = []] of [
        [pair?.certificate, chain],
        [authorities, ca],
      ] as const) {
        if (file !== undefined) for (const pem of pems) onCertificate(new X509Certificate(pem), file);
      }
      return { ...protocolOptions(settings), cert, key, ca, trust: new TrustStore(ca ?? tls.getCACertificates()) };
    },
  };
}

function protocolOptions({ versionMin, versionMax, ciphers }: TlsSettings): SecureContextOptions {
  return {
    minVersion: versionMin,
    ...(versionMax !== undefined && { maxVersion: versionMax }),
    ciphers: allowingWeakKeys(ciphers ?? preferred(tls.DEFAULT_CIPHERS)),
    // Trust intermediate CAs in the CA file too, not only self-signed roots.
    allowPartialTrustChain: true,
  };
}

/** Moves AES-128 to the front, which etcd prefers too. Node prefers AES-256, which takes almost twice the CPU time. */
function preferred(ciphers: string): string {
  const names = ciphers.split(':');
  return names.includes(FASTEST) ? [FASTEST, ...names.filter((name) => name !== FASTEST)].join(':') : ciphers;
}

function checkedPair(
  pair: KeyPairFiles,
  chain: readonly [string, ...string[]],
  keyFile: Buffer,
): Pick<TlsCredentials, 'cert' | 'key'> {
  const privateKey = attempt(pair.key, () => readPrivateKey(keyFile));
  if (!new X509Certificate(chain[0]).checkPrivateKey(privateKey)) {
    const { flag, path } = pair.certificate;
    throw new FileProblem(pair.key, `it is not the key of the certificate in ${flag}=${path}`);
  }
  const own = { cert: chain.join(''), key: privateKeyText(privateKey) };
  attempt(pair.certificate, () => tls.createSecureContext({ ...own, ciphers: allowingWeakKeys(tls.DEFAULT_CIPHERS) }));
  return own;
}

/** The operating system's CAs. undefined if it has none, in which case Node's bundled CAs apply. */
function systemCas(): string[] | undefined {
  const found = tls.getCACertificates('system');
  return found.length === 0 ? undefined : found;
}

function attempt<T>(file: NamedFile, make: () => T): T {
  try {
    return make();
  } catch (error) {
    throw new FileProblem(file, error);
  }
}
