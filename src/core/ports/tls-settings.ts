/** The TLS settings of a server's client side or peer side, as the flags give them. The files have not been read yet. */

/** A file that an option names. */
export interface NamedFile {
  /** With its dashes, for messages. */
  readonly flag: string;
  readonly path: string;
}

export interface KeyPairFiles {
  readonly certificate: NamedFile;
  readonly key: NamedFile;
}

/** A certificate that is generated at startup, unless one from an earlier start exists. */
export interface SelfSigned {
  /** Names and addresses it is for. */
  readonly hosts: readonly string[];
  /** Years of 365 days; at least 1. */
  readonly validityYears: number;
  /** Whether it also serves as the client certificate of outgoing connections. */
  readonly isForDialing: boolean;
}

export type TlsVersion = 'TLSv1.2' | 'TLSv1.3';

export interface TlsSettings {
  /** The server certificate. Without one there can be no TLS listener. */
  readonly own: KeyPairFiles | undefined;
  /** The client certificate of outgoing connections, presented on request. */
  readonly dialing: KeyPairFiles | undefined;
  /** If set, `own` is generated at startup, and the remote side's certificates are not verified. */
  readonly selfSigned: SelfSigned | undefined;
  /** The CAs trusted to issue the remote side's certificate; undefined means the system's CAs. */
  readonly authorities: NamedFile | undefined;
  /** A CRL. Certificates with a listed serial number are rejected. */
  readonly revoked: NamedFile | undefined;
  /** Clients must present a certificate issued by one of the CAs. */
  readonly requiresCertificate: boolean;
  /** The other side's certificate must have one of these common names; empty: any. */
  readonly allowedCommonNames: readonly string[];
  /** The other side's certificate must be for one of these names or addresses; empty: any. */
  readonly allowedHostnames: readonly string[];
  /** The usage that a connecting peer's certificate must allow (x509/peer-usage.ts). `client` on the client side. */
  readonly peerUsage: 'auto' | 'server' | 'client';
  /** Replaces the dialled host as the server name (SNI) and as the name that the server's certificate must match. */
  readonly dialServerName: string | undefined;
  /** If a client's certificate lists names or addresses, the client must connect from one of them. */
  readonly checksAddress: boolean;
  readonly versionMin: TlsVersion;
  readonly versionMax: TlsVersion | undefined;
  /** OpenSSL's names, separated by colons; undefined: its defaults. */
  readonly ciphers: string | undefined;
}
