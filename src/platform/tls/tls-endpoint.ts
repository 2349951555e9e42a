/** TLS towards one side, clients or peers: listeners that admit only whom the settings let in, and what a dialer needs. */
import { X509Certificate } from 'node:crypto';
import type { ConnectionOptions, SecureContext, TLSSocket } from 'node:tls';
import tls from 'node:tls';
import type { LookupFunction, Server } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { must } from '../../base/assert.ts';
import { remoteOf } from '../../base/ip-address.ts';
import type { Logger } from '../../ports/logger.ts';
import type { KeyPairFiles, TlsSettings } from '../../ports/tls-settings.ts';
import { LimitedLogger } from '../../server/limited-logger.ts';
import { whyNotFrom, systemNames, type Names } from './address-check.ts';
import { hostMismatch } from './certificate-names.ts';
import { isFor, whyNotAllowed, whyRevoked } from './certificate-rules.ts';
import { fileBackedCredentials, type TlsCredentials } from './credentials.ts';
import { FileBacked, FileProblem } from './file-backed.ts';
import { parseRevocationLists } from './revocation-list.ts';
import { CertificateRefusal, isRefusal } from './handshake-errors.ts';
import { sendBadCertificate } from './refusal-alert.ts';
import { isIssuedByCa, SEEMS_SELF_SIGNED } from './fallback-verification.ts';
import { createTlsServer } from './tls-server.ts';
import { WeakKeyLog } from './weak-key-log.ts';

/** As in etcd. */
const HANDSHAKE_TIMEOUT_MS = { client: 10_000, peer: 5_000 } as const;

/** Members whose certificates have to be looked at by us. */
const VOUCHED_FOR_MAX = 64;
const MEETING_MS = 5000;
const TALK_PAUSE_MS = 1000;

interface DialTarget {
  readonly host: string;
  readonly port: number;
}

export interface TlsEndpointOptions {
  readonly settings: TlsSettings;
  /** In the log: `rejected connection on <this> endpoint`. */
  readonly side: 'client' | 'peer';
  readonly logger: Logger;
  readonly lookup: LookupFunction;
}

export interface TlsListenerOptions {
  readonly chooseProtocol?: ((offered: readonly string[]) => string | undefined) | undefined;
  readonly onSecure: (socket: TLSSocket) => void;
}

export class TlsEndpoint {
  readonly #options: TlsEndpointOptions;
  readonly #names: Names;
  readonly #weakKeys: WeakKeyLog;
  /** Those of the listeners; undefined: nothing can listen. */
  readonly #listening: FileBacked<TlsCredentials> | undefined;
  readonly #dialing: FileBacked<TlsCredentials>;
  readonly #revoked: FileBacked<ReadonlySet<string>> | undefined;
  #dialingContext: { readonly from: TlsCredentials; readonly context: SecureContext } | undefined;
  /** Certificates in PEM that the authorities vouch for although OpenSSL does not see it. Of the present authorities. */
  #vouchedFor: string[] = [];
  /** With somebody whose certificate was refused. */
  #isTalking = false;

  /** Reads the files. Throws FileProblem if one cannot be used. */
  constructor(options: TlsEndpointOptions) {
    this.#options = options;
    this.#names = systemNames(options.lookup);
    this.#weakKeys = new WeakKeyLog(options.logger);
    const { own, dialing } = options.settings;
    if (own !== undefined) this.#listening = this.#credentials(own);
    this.#dialing =
      isSamePair(own, dialing) && this.#listening !== undefined ? this.#listening : this.#credentials(dialing);
    this.#revoked = this.#revocations();
  }

  /** A server that is still to be told to listen. The settings must name a certificate to show. */
  createServer({ chooseProtocol, onSecure }: TlsListenerOptions): Server {
    const { settings, side, logger } = this.#options;
    const limited = new LimitedLogger(logger);
    return createTlsServer({
      credentials: must(this.#listening, 'a certificate for the listeners'),
      requiresCertificate: settings.requiresCertificate,
      handshakeTimeoutMs: HANDSHAKE_TIMEOUT_MS[side],
      chooseProtocol,
      whyRefused: (socket) => this.#whyRefused(socket),
      onSecure,
      onRejected: (socket, remote, error) => {
        const certificate = socket?.destroyed === false ? socket.getPeerX509Certificate() : undefined;
        limited.warn(`rejected connection on ${side} endpoint`, {
          'remote-addr': remote,
          'server-name': serverNameOf(socket),
          ...(certificate !== undefined && { subject: certificate.subject, names: certificate.subjectAltName }),
          error,
        });
      },
    });
  }

  /** For one dial, with the files as they are now. */
  dialOptions(): ConnectionOptions {
    const { settings } = this.#options;
    const from = this.#dialing.lastGood;
    if (this.#dialingContext?.from !== from) {
      if (this.#dialingContext !== undefined) this.#vouchedFor = [];
      this.#dialingContext = { from, context: tls.createSecureContext(from) };
    }
    return {
      secureContext: this.#dialingContext.context,
      ...(settings.dialServerName !== undefined && { servername: settings.dialServerName }),
      // A certificate that was made at the start is known to nobody.
      rejectUnauthorized: settings.selfSigned === undefined,
      checkServerIdentity: (host, { raw }) => {
        const certificate = new X509Certificate(raw);
        this.#weakKeys.check(certificate, host);
        const reason = isFor(certificate, host)
          ? whyNotAllowed(settings, certificate)
          : hostMismatch(certificate, host);
        return reason === undefined ? undefined : new CertificateRefusal(reason);
      },
    };
  }

  /** A dial has failed. If that is for the other side's certificate, it is looked at again, or the other side told. */
  dialFailed(error: Error, target: DialTarget): void {
    if (!isRefusal(error) || this.#isTalking) return;
    this.#isTalking = true;
    const isDoubtful = 'code' in error && error.code === SEEMS_SELF_SIGNED;
    const talk = async (): Promise<void> => {
      if (isDoubtful && (await this.#meet(target))) return;
      await sendBadCertificate(target);
      // Members dial ten times a second.
      await sleep(TALK_PAUSE_MS, undefined, { ref: false });
    };
    void talk().finally(() => (this.#isTalking = false));
  }

  /**
   * Looks at a certificate that seems to have signed itself in a connection of its own. If the authorities vouch for it, it counts as
   * one itself in later dials: what else is asked of a certificate is asked of it all the same. Resolves with whether they do.
   */
  #meet({ host, port }: DialTarget): Promise<boolean> {
    const from = this.#dialing.lastGood;
    const socket = tls.connect({ host, port, ...this.dialOptions(), rejectUnauthorized: false, timeout: MEETING_MS });
    let isVouched = false;
    socket.on('secureConnect', () => {
      const certificate = socket.getPeerX509Certificate();
      socket.destroy();
      isVouched = certificate !== undefined && isIssuedByCa(certificate, from.ca ?? [], 'server');
      if (certificate === undefined || !isVouched || this.#vouchedFor.length >= VOUCHED_FOR_MAX) return;
      this.#vouchedFor.push(certificate.toString());
      const ca = [...(from.ca ?? []), ...this.#vouchedFor];
      this.#dialingContext = { from, context: tls.createSecureContext({ ...from, ca }) };
    });
    socket.on('timeout', () => socket.destroy());
    socket.on('error', () => {});
    return new Promise((resolve) => socket.on('close', () => resolve(isVouched)));
  }

  async #whyRefused(socket: TLSSocket): Promise<string | undefined> {
    const { settings } = this.#options;
    const certificate = socket.getPeerX509Certificate();
    if (certificate === undefined) {
      // TLS made sure of that already; a connection that resumes an earlier one is no exception.
      return settings.requiresCertificate ? "tls: client didn't provide a certificate" : undefined;
    }
    const reason = whyNotAllowed(settings, certificate) ?? this.#whyRevoked(certificate);
    if (reason !== undefined) return reason;
    this.#weakKeys.check(certificate, remoteOf(socket));
    const address = socket.remoteAddress;
    // Who comes through a unix socket has no address.
    if (!settings.checksAddress || address === undefined) return undefined;
    return whyNotFrom(certificate, address, this.#names);
  }

  /** A list that cannot be read lets nobody in: whom it would keep out is not known. */
  #whyRevoked(certificate: X509Certificate): string | undefined {
    if (this.#revoked === undefined) return undefined;
    try {
      return whyRevoked(this.#revoked.latest, certificate);
    } catch (error) {
      if (error instanceof FileProblem) return error.message;
      throw error;
    }
  }

  #credentials(pair: KeyPairFiles | undefined): FileBacked<TlsCredentials> {
    const { settings, side, logger } = this.#options;
    return fileBackedCredentials(settings, pair, {
      onCertificate: (certificate, { path }) => this.#weakKeys.check(certificate, path),
      onReload: () => logger.info(`${side} certificates changed: new connections use them`),
      onProblem: ({ message: error }) => {
        logger.warn(`${side} certificates changed and cannot be used: the earlier ones stay`, { error });
      },
    });
  }

  #revocations(): FileBacked<ReadonlySet<string>> | undefined {
    const { settings, side, logger } = this.#options;
    const { revoked: file } = settings;
    if (file === undefined) return undefined;
    return new FileBacked<ReadonlySet<string>>({
      files: [file],
      make: ([content]) => {
        try {
          return parseRevocationLists(content ?? new Uint8Array());
        } catch (error) {
          throw new FileProblem(file, error);
        }
      },
      onReload: () => logger.info(`${side} revocation list changed`),
      onProblem: ({ message: error }) => {
        logger.warn(`${side} revocation list changed and cannot be used: nobody is let in`, { error });
      },
    });
  }
}

function isSamePair(a: KeyPairFiles | undefined, b: KeyPairFiles | undefined): boolean {
  return a?.certificate.path === b?.certificate.path && a?.key.path === b?.key.path;
}

/** As the client named it; empty if it did not. */
function serverNameOf(socket: TLSSocket | undefined): string {
  const { servername } = (socket ?? {}) as unknown as { readonly servername?: unknown };
  return typeof servername === 'string' ? servername : '';
}
