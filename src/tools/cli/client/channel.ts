/** A gRPC channel along one route. */
import { readFileSync } from 'node:fs';
import { unescape } from 'node:querystring';
import { getCACertificates } from 'node:tls';
import {
  Client,
  credentials,
  Metadata,
  type ChannelCredentials,
  type ChannelOptions,
  type ServiceError,
} from '@grpc/grpc-js';
import { Code, EtcdError, receivedError } from '#core/base/etcd-error.ts';
import { asError, messageOf } from '#core/base/thrown.ts';
import { channelCredentials, type ClientFiles } from '#adapters/discovery/channel-credentials.ts';
import { encodeRangeRequest } from '#core/gen/rpc.ts';
import { BadArguments } from '../data/command-parts.ts';
import { failureCause } from './failure-cause.ts';
import type { ConnectionSettings } from './options.ts';
import type { Route } from './routes.ts';

export const CALL_TIMEOUT_MS = 60_000;
/** Go's gRPC has the same minimum. Servers disconnect clients that ping much more often. */
const KEEPALIVE_MS_MIN = 10_000;
/** A call on a channel that has failed ends at once, with the cause. */
const CAUSE_TIMEOUT_MS = 100;
/** The probe has no token, so a member that serves may deny it. */
const DENIED: readonly number[] = [Code.InvalidArgument, Code.PermissionDenied, Code.Unauthenticated];

export class Channel {
  readonly client: Client;
  readonly route: Route;
  readonly #hasCertificate: boolean;
  readonly #callTimeoutMs: number;
  readonly #dialTimeoutMs: number;

  /** Does not connect yet. */
  constructor(route: Route, settings: ConnectionSettings) {
    const { proxy, target, isTls } = route;
    this.client = new Client(
      proxy === undefined ? target : `dns:${proxy.hostname}:${proxy.port || (proxy.protocol === 'http:' ? 80 : 443)}`,
      isTls ? tlsCredentials(settings) : credentials.createInsecure(),
      channelOptions(route, settings),
    );
    this.route = route;
    this.#hasCertificate = settings.cert !== '';
    this.#callTimeoutMs = settings.commandTimeoutMs || CALL_TIMEOUT_MS;
    this.#dialTimeoutMs = settings.dialTimeoutMs || this.#callTimeoutMs;
  }

  /** Retries until the dial timeout, and then rejects with the cause. */
  async connect(): Promise<void> {
    const deadline = Date.now() + this.#dialTimeoutMs;
    if (await new Promise((resolve) => this.client.waitForReady(deadline, (error) => resolve(!error)))) return;
    await this.#probe(CAUSE_TIMEOUT_MS).catch((error: unknown) => {
      const cause = failureCause(messageOf(error), this.route, this.#hasCertificate);
      throw new Error(`${this.route.endpoint}: cannot connect within ${this.#dialTimeoutMs / 1000} s: ${cause}`);
    });
  }

  /** Rejects unless the member serves linearizable reads. A learner or a member without quorum does not. */
  checkServing(): Promise<void> {
    return this.#probe(this.#dialTimeoutMs);
  }

  /** A unary call. Rejects with an EtcdError. */
  send(path: string, request: Uint8Array, metadata: Metadata, timeoutMs = this.#callTimeoutMs): Promise<Uint8Array> {
    const options = { deadline: Date.now() + timeoutMs };
    return new Promise((resolve, reject) => {
      const same = (bytes: Buffer): Buffer => bytes;
      this.client.makeUnaryRequest(path, same, same, Buffer.from(request), metadata, options, (error, response) =>
        error === null ? resolve(response as Buffer) : reject(callError(error)),
      );
    });
  }

  async #probe(timeoutMs: number): Promise<void> {
    const metadata = new Metadata();
    metadata.set('hasleader', 'true');
    const request = encodeRangeRequest({ key: Buffer.from('health'), countOnly: true });
    await this.send('/etcdserverpb.KV/Range', request, metadata, timeoutMs).catch((error: unknown) => {
      if (!(error instanceof EtcdError && DENIED.includes(error.code))) throw error;
    });
  }
}

/** Turns the error of a gRPC call into an EtcdError with the server's text. */
export function callError(error: unknown): Error {
  if (!(error instanceof Error && 'details' in error)) return asError(error);
  const { code, details } = error as ServiceError;
  return receivedError(code, details);
}

function channelOptions({ target, serverName, proxy }: Route, settings: ConnectionSettings): ChannelOptions {
  return {
    'grpc.max_receive_message_length': -1,
    'grpc.use_local_subchannel_pool': 1,
    // Avoids a DNS query for TXT records.
    'grpc.service_config_disable_resolution': 1,
    // grpc-js would choose the proxy by other rules than etcdctl.
    'grpc.enable_http_proxy': 0,
    ...(proxy && { 'grpc.http_connect_target': target, 'grpc.default_authority': target.slice('dns:'.length) }),
    ...(proxy?.username && { 'grpc.http_connect_creds': unescape(`${proxy.username}:${proxy.password}`) }),
    ...(serverName !== undefined && { 'grpc.ssl_target_name_override': serverName }),
    ...(settings.keepaliveMs > 0 && { 'grpc.keepalive_time_ms': Math.max(settings.keepaliveMs, KEEPALIVE_MS_MIN) }),
    ...(settings.keepaliveTimeoutMs > 0 && { 'grpc.keepalive_timeout_ms': settings.keepaliveTimeoutMs }),
  };
}

export function tlsFiles(settings: ConnectionSettings): ClientFiles {
  if ((settings.cert === '') !== (settings.key === ''))
    throw new BadArguments('--cert and --key must be given together');
  const read = (flag: 'cacert' | 'cert' | 'key'): Buffer | null => {
    try {
      return settings[flag] === '' ? null : readFileSync(settings[flag]);
    } catch (error) {
      throw new Error(`cannot read --${flag}: ${messageOf(error)}`, { cause: error });
    }
  };
  // Unlike Go, Node does not trust the system's CAs by default.
  const roots = read('cacert') ?? Buffer.from([...getCACertificates(), ...getCACertificates('system')].join('\n'));
  return { roots, key: read('key'), cert: read('cert'), skipVerify: settings.skipVerify };
}

function tlsCredentials(settings: ConnectionSettings): ChannelCredentials {
  const files = tlsFiles(settings);
  try {
    return channelCredentials(files);
  } catch (error) {
    throw new Error(`--cert and --key are not a certificate and its key in PEM: ${messageOf(error)}`, { cause: error });
  }
}
