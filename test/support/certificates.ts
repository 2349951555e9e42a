/** Creates CAs, certificates and revocation lists for tests, as files that a server can load. */
import 'reflect-metadata';
import { randomBytes, webcrypto } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as x509 from '@peculiar/x509';

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const DAY_MS = 24 * 3600 * 1000;

/** Object identifiers of the extended key usages. */
const USAGES = { server: '1.3.6.1.5.5.7.3.1', client: '1.3.6.1.5.5.7.3.2', any: '2.5.29.37.0' } as const;
type Usage = keyof typeof USAGES;

export interface CertificateOptions {
  /** An empty string omits the common name. */
  readonly commonName?: string;
  /** Names and addresses; 127.0.0.1 if not given. */
  readonly hosts?: readonly string[];
  /** Default: server and client authentication. */
  readonly usages?: readonly Usage[];
  /** A negative value gives an expired certificate. */
  readonly days?: number;
  /** By default three days ago. */
  readonly notBefore?: Date;
  /** Hexadecimal. */
  readonly serial?: string;
  /** Limits the key usage to encipherment (no signatures), as in the examples in Kubernetes' documentation. */
  readonly isForEncipherment?: boolean;
  /** Added to the default extensions. */
  readonly extensions?: readonly x509.Extension[];
  /** The signature's hash algorithm. */
  readonly hash?: 'SHA-1' | 'SHA-256';
  /** The size of an RSA key. Default: an ECDSA key. */
  readonly rsaBits?: number;
  /** Gives the certificate its CA's subject and no authority key identifier. */
  readonly isSelfIssued?: boolean;
}

/** Options for a CA certificate. */
export interface AuthorityOptions {
  /** A negative value gives an expired certificate. */
  readonly days?: number;
  /** The usages for which the CA may issue certificates. Default: any. */
  readonly usages?: readonly Usage[];
  /** The maximum number of intermediate CAs below this one. Default: unlimited. */
  readonly pathLength?: number;
  /** The hash algorithm of the signature on the CA's own certificate. */
  readonly hash?: 'SHA-1' | 'SHA-256';
  /** Added to the default CA extensions. */
  readonly extensions?: readonly x509.Extension[];
}

/** A certificate with its key, as PEM and as files. */
export interface Issued {
  readonly certFile: string;
  readonly keyFile: string;
  readonly cert: string;
  readonly key: string;
  /** Hexadecimal. */
  readonly serial: string;
}

/** A temporary directory for the certificates of one test file. */
export class CertificateFolder {
  readonly dir: string = mkdtempSync(join(tmpdir(), 'quorate-certificates-'));

  remove(): void {
    rmSync(this.dir, { recursive: true, force: true });
  }

  write(name: string, content: string | Uint8Array): string {
    const path = join(this.dir, name);
    writeFileSync(path, content);
    return path;
  }

  async authority(name: string): Promise<Authority> {
    const keys = await newKeys();
    const certificate = await x509.X509CertificateGenerator.createSelfSigned({
      serialNumber: newSerial(),
      name: `CN=${name}`,
      ...validity(2),
      keys,
      signingAlgorithm: ALGORITHM,
      extensions: [
        new x509.BasicConstraintsExtension(true, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
        await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      ],
    });
    return new Authority(this, name, keys, certificate);
  }
}

export class Authority {
  readonly caFile: string;
  readonly cert: string;
  /** Hexadecimal. */
  readonly serial: string;
  readonly #folder: CertificateFolder;
  readonly #name: string;
  readonly #keys: webcrypto.CryptoKeyPair;
  readonly #certificate: x509.X509Certificate;

  constructor(
    folder: CertificateFolder,
    name: string,
    keys: webcrypto.CryptoKeyPair,
    certificate: x509.X509Certificate,
  ) {
    this.#folder = folder;
    this.#name = name;
    this.#keys = keys;
    this.#certificate = certificate;
    this.cert = certificate.toString('pem');
    this.serial = certificate.serialNumber;
    this.caFile = folder.write(`${name}-ca.pem`, this.cert);
  }

  /** Issues an intermediate CA. Its file `<name>-ca.pem` contains only its own certificate. */
  async authority(name: string, options: AuthorityOptions = {}): Promise<Authority> {
    const { days = 2, usages, pathLength, hash = ALGORITHM.hash, extensions = [] } = options;
    const keys = await newKeys();
    const certificate = await x509.X509CertificateGenerator.create({
      serialNumber: newSerial(),
      subject: `CN=${name}`,
      issuer: this.#certificate.subject,
      ...validity(days),
      publicKey: keys.publicKey,
      signingKey: this.#keys.privateKey,
      signingAlgorithm: { ...ALGORITHM, hash },
      extensions: [
        new x509.BasicConstraintsExtension(true, pathLength, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
        ...(usages === undefined ? [] : [extendedUsages(usages)]),
        ...extensions,
        await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
        await x509.AuthorityKeyIdentifierExtension.create(this.#certificate),
      ],
    });
    return new Authority(this.#folder, name, keys, certificate);
  }

  /** Flags for members that authenticate each other with certificates from this CA. */
  peerFlags({ certFile, keyFile }: Issued): string[] {
    return [
      `--peer-cert-file=${certFile}`,
      `--peer-key-file=${keyFile}`,
      `--peer-trusted-ca-file=${this.caFile}`,
      '--peer-client-cert-auth',
    ];
  }

  /** Writes `<name>.pem` and `<name>-key.pem`, replacing existing files. */
  async issue(name: string, options: CertificateOptions = {}): Promise<Issued> {
    const { hosts = ['127.0.0.1'], usages = ['server', 'client'], days = 2, serial = newSerial() } = options;
    const commonName = options.commonName ?? name;
    const keys = await newKeys(options.rsaBits);
    const { keyEncipherment, dataEncipherment } = x509.KeyUsageFlags;
    const names = hosts.map((value) => ({ type: isIP(value) === 0 ? ('dns' as const) : ('ip' as const), value }));
    const certificate = await x509.X509CertificateGenerator.create({
      serialNumber: serial,
      subject: options.isSelfIssued === true ? this.#certificate.subject : subjectOf(commonName),
      issuer: this.#certificate.subject,
      ...validity(days),
      ...(options.notBefore && { notBefore: options.notBefore }),
      publicKey: keys.publicKey,
      signingKey: this.#keys.privateKey,
      signingAlgorithm: { ...ALGORITHM, hash: options.hash ?? ALGORITHM.hash },
      extensions: [
        extendedUsages(usages),
        ...(options.extensions ?? []),
        ...(options.isForEncipherment === true
          ? [new x509.KeyUsagesExtension(keyEncipherment | dataEncipherment, true)]
          : []),
        ...(names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(names)]),
        ...(options.isSelfIssued === true
          ? []
          : [await x509.AuthorityKeyIdentifierExtension.create(this.#certificate)]),
      ],
    });
    const cert = certificate.toString('pem');
    const key = x509.PemConverter.encode(await webcrypto.subtle.exportKey('pkcs8', keys.privateKey), 'PRIVATE KEY');
    const certFile = this.#folder.write(`${name}.pem`, cert);
    const keyFile = this.#folder.write(`${name}-key.pem`, key);
    return { certFile, keyFile, cert, key, serial };
  }

  /** Writes `<CA>-crl.der`. Every version of etcd reads CRLs in DER. */
  async revoke(serials: readonly string[]): Promise<string> {
    return this.#folder.write(`${this.#name}-crl.der`, await this.revocationList(serials));
  }

  /** In DER. */
  async revocationList(serials: readonly string[]): Promise<Uint8Array> {
    const list = await x509.X509CrlGenerator.create({
      issuer: this.#certificate.subject,
      thisUpdate: new Date(Date.now() - DAY_MS),
      nextUpdate: new Date(Date.now() + DAY_MS),
      signingAlgorithm: ALGORITHM,
      signingKey: this.#keys.privateKey,
      entries: serials.map((serialNumber) => ({ serialNumber, revocationDate: new Date(Date.now() - DAY_MS) })),
    });
    return new Uint8Array(list.rawData);
  }
}

function extendedUsages(usages: readonly Usage[]): x509.ExtendedKeyUsageExtension {
  return new x509.ExtendedKeyUsageExtension(usages.map((usage) => USAGES[usage]));
}

function newKeys(rsaBits?: number): Promise<webcrypto.CryptoKeyPair> {
  const rsa = { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256', publicExponent: Uint8Array.of(1, 0, 1) };
  const algorithm = rsaBits === undefined ? ALGORITHM : { ...rsa, modulusLength: rsaBits };
  return webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);
}

/** Returns a positive serial number without a leading zero. */
function newSerial(): string {
  return `5${randomBytes(8).toString('hex').slice(1)}`;
}

function subjectOf(commonName: string): string {
  return commonName === '' ? 'O=quorate' : `CN=${commonName}`;
}

function validity(days: number): { notBefore: Date; notAfter: Date } {
  const now = Date.now();
  return { notBefore: new Date(now - 3 * DAY_MS), notAfter: new Date(now + days * DAY_MS) };
}
