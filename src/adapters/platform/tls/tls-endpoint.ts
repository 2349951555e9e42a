/** TLS for one side, clients or peers: listeners that enforce the settings, and options for dialing. */
import { X509Certificate } from 'node:crypto';
import type { ConnectionOptions, SecureContext, TLSSocket } from 'node:tls';
import tls from 'node:tls';
import type { LookupFunction, Server } from 'node:net';
import type { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { must } from '#core/base/assert.ts';
import { remoteOf } from '#core/base/ip-address.ts';
import type { Logger } from '#core/ports/logger.ts';
import type { KeyPairFiles, TlsSettings } from '#core/ports/tls-settings.ts';
import { LimitedLogger } from '#server/limited-logger.ts';
import { whyNotFrom, systemNames, type Names } from './address-check.ts';
import { whyNotAllowed, whyRevoked } from './certificate-rules.ts';
import { fileBackedCredentials, revocationSource, type TlsCredentials } from './credentials.ts';
import { FileBacked, FileProblem } from './file-backed.ts';
import { sendBadCertificate } from './refusal-alert.ts';
import { expectingHost } from '../../x509/host-match.ts';
import { whyNoPeer } from '../../x509/peer-usage.ts';
import { CertificateRefusal, presentedChain, verifyServer } from '../../x509/verify-socket.ts';
import { createTlsServer } from './tls-server.ts';
import { WeakKeyLog } from './weak-key-log.ts';

/** As in etcd. */
const HANDSHAKE_TIMEOUT_MS = { client: 10_000, peer: 5_000 } as const;

const FOLLOW_UP_PAUSE_MS = 1000;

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
  /** Called for each rejected connection. */
  readonly onRejected?: () => void;
  readonly onSecure: (socket: TLSSocket) => void;
}

export class TlsEndpoint {
  readonly #options: TlsEndpointOptions;
  readonly #names: Names;
  readonly #weakKeys: WeakKeyLog;
  /** The listeners' credentials. undefined: there is no certificate to listen with. */
  readonly #listening: FileBacked<TlsCredentials> | undefined;
  readonly #dialing: FileBacked<TlsCredentials>;
  readonly #revoked: FileBacked<ReadonlySet<string>> | undefined;
  #dialingContext: { readonly from: TlsCredentials; readonly context: SecureContext } | undefined;
  /**
   * A follow-up connection to a server whose certificate was rejected is in progress. There is at most one at a time.
   */
  #isFollowingUp = false;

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

  /** Returns a server that is not listening yet. The settings must name a server certificate. */
  createServer({ chooseProtocol, onSecure, onRejected }: TlsListenerOptions): Server {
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
        onRejected?.();
        const certificate = socket?.destroyed === false ? presentedChain(socket)[0] : undefined;
        limited.warn(`rejected connection on ${side} endpoint`, {
          'remote-addr': remote,
          'server-name': serverNameOf(socket),
          ...(certificate !== undefined && { subject: certificate.subject, names: certificate.subjectAltName }),
          error,
        });
      },
    });
  }

  /** Options for one dial, from the latest usable files. Pass the new socket to verifyServer(). */
  dialOptions(host: string): ConnectionOptions {
    const { settings } = this.#options;
    const from = this.#dialing.lastGood;
    if (this.#dialingContext?.from !== from) {
      // OpenSSL would add certificates from the CA file to the chain that it presents.
      this.#dialingContext = { from, context: tls.createSecureContext({ ...from, ca: [] }) };
    }
    return {
      secureContext: this.#dialingContext.context,
      // With auto TLS, certificates are self-signed and cannot be verified.
      rejectUnauthorized: settings.selfSigned === undefined,
      ...expectingHost(settings.dialServerName ?? host, (certificate) => {
        this.#weakKeys.check(certificate, host);
        return whyNotAllowed(settings, certificate);
      }),
    };
  }

  /** Makes a dial accept the chains that etcd accepts. Without this call, it accepts none. */
  verifyServer(socket: Duplex): void {
    if (this.#options.settings.selfSigned === undefined) verifyServer(socket, this.#dialing.lastGood.trust);
  }

  /** Call when a dial has failed. If the server's certificate was rejected, sends the server an alert. */
  dialFailed(error: Error, target: DialTarget): void {
    if (!(error instanceof CertificateRefusal) || this.#isFollowingUp) return;
    this.#isFollowingUp = true;
    const followUp = async (): Promise<void> => {
      await sendBadCertificate(target);
      // Rate limit: members redial ten times a second.
      await sleep(FOLLOW_UP_PAUSE_MS, undefined, { ref: false });
    };
    void followUp().finally(() => (this.#isFollowingUp = false));
  }

  async #whyRefused(socket: TLSSocket): Promise<string | undefined> {
    const { settings } = this.#options;
    const chain = presentedChain(socket);
    const [certificate] = chain;
    if (certificate === undefined) {
      // Defence in depth: TLS has already required a certificate, and a resumed session must be no exception.
      return settings.requiresCertificate ? "tls: client didn't provide a certificate" : undefined;
    }
    const dialing = (): X509Certificate => new X509Certificate(must(this.#dialing.lastGood.cert, 'a certificate'));
    const reason =
      whyNotAllowed(settings, certificate) ?? whyNoPeer(settings, certificate, dialing) ?? this.#whyRevoked(chain);
    if (reason !== undefined) return reason;
    this.#weakKeys.check(certificate, remoteOf(socket));
    const address = socket.remoteAddress;
    // A client on a unix socket has no address.
    if (!settings.checksAddress || address === undefined) return undefined;
    return whyNotFrom(certificate, address, this.#names);
  }

  /** Fails closed: an unreadable revocation list rejects every certificate, because any of them may be revoked. */
  #whyRevoked(chain: readonly X509Certificate[]): string | undefined {
    if (this.#revoked === undefined) return undefined;
    try {
      return whyRevoked(this.#revoked.latest, chain);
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
      ...revocationSource(file),
      onReload: () => logger.info(`${side} revocation list changed`),
      onProblem: ({ message: error }) => {
        logger.warn(
          `${side} revocation list changed and cannot be used: all client certificates are rejected until the file is fixed`,
          { error },
        );
      },
    });
  }
}

function isSamePair(a: KeyPairFiles | undefined, b: KeyPairFiles | undefined): boolean {
  return a?.certificate.path === b?.certificate.path && a?.key.path === b?.key.path;
}

/** The client's SNI name; empty if it sent none. */
function serverNameOf(socket: TLSSocket | undefined): string {
  const { servername } = (socket ?? {}) as unknown as { readonly servername?: unknown };
  return typeof servername === 'string' ? servername : '';
}
