/** A command's gRPC connection to one quorate or etcd member, with TLS and authentication. */
import { readFileSync } from 'node:fs';
import { Client, credentials, Metadata, type ChannelCredentials, type ServiceError } from '@grpc/grpc-js';
import { isEtcdError, receivedError } from '../../base/etcd-error.ts';
import { asError } from '../../base/thrown.ts';
import { channelCredentials } from '../../discovery/channel-credentials.ts';
import { decodeAuthenticateResponse, encodeAuthenticateRequest } from '../../gen/rpc.ts';
import type { ConnectionSettings } from './connection-options.ts';

const CALL_TIMEOUT_MS = 60_000;

export class Connection {
  /** For streams, which must pass `metadata`. */
  readonly client: Client;
  /** Holds the token, if there is a user. */
  readonly metadata = new Metadata();
  readonly #settings: ConnectionSettings;

  /** Connects to the first endpoint that is reachable, and authenticates. */
  static async open(settings: ConnectionSettings): Promise<Connection> {
    const { endpoints, dialTimeoutMs } = settings;
    for (const endpoint of endpoints) {
      const connection = new Connection(settings, endpoint);
      try {
        if (await connection.#isReachable()) return await connection.#login();
      } catch (error) {
        connection.close();
        throw error;
      }
      connection.close();
    }
    throw new Error(`${endpoints.join(',')}: cannot connect within ${dialTimeoutMs / 1000} s`);
  }

  private constructor(settings: ConnectionSettings, endpoint: string) {
    const [, scheme = '', host = endpoint] = /^(https?):\/\/([^/]*)\/?$/.exec(endpoint) ?? [];
    const options = { 'grpc.max_receive_message_length': -1 };
    this.client = new Client(host, credentialsOf(settings, scheme === 'https'), options);
    this.#settings = settings;
  }

  /** A unary call. Rejects with an EtcdError. Authenticates again if the token has expired. */
  async call(path: string, request: Uint8Array): Promise<Uint8Array> {
    try {
      return await this.#send(path, request);
    } catch (error) {
      if (!isEtcdError(error, 'InvalidAuthToken') && !isEtcdError(error, 'AuthOldRevision')) throw error;
      await this.#login();
      return this.#send(path, request);
    }
  }

  close(): void {
    this.client.close();
  }

  #isReachable(): Promise<boolean> {
    const deadline = Date.now() + this.#settings.dialTimeoutMs;
    return new Promise((resolve) => this.client.waitForReady(deadline, (error) => resolve(!error)));
  }

  async #login(): Promise<this> {
    const { user: name, password } = this.#settings;
    if (name === '') return this;
    this.metadata.remove('token');
    const response = await this.#send('/etcdserverpb.Auth/Authenticate', encodeAuthenticateRequest({ name, password }));
    this.metadata.set('token', decodeAuthenticateResponse(response).token);
    return this;
  }

  #send(path: string, request: Uint8Array): Promise<Uint8Array> {
    const options = { deadline: Date.now() + CALL_TIMEOUT_MS };
    return new Promise((resolve, reject) => {
      const same = (bytes: Buffer): Buffer => bytes;
      this.client.makeUnaryRequest(path, same, same, Buffer.from(request), this.metadata, options, (error, response) =>
        error === null ? resolve(response as Buffer) : reject(callError(error)),
      );
    });
  }
}

/** Turns the error of a gRPC call into an EtcdError with the server's text. */
export function callError(error: unknown): Error {
  if (!(error instanceof Error && 'details' in error)) return asError(error);
  const { code, details } = error as ServiceError;
  return receivedError(code, details);
}

function credentialsOf({ cacert, cert, key, skipVerify }: ConnectionSettings, isSecure: boolean): ChannelCredentials {
  const read = (path: string): Buffer | null => (path === '' ? null : readFileSync(path));
  if (!isSecure && [cacert, cert, key].every((path) => path === '')) return credentials.createInsecure();
  return channelCredentials({ roots: read(cacert), key: read(key), cert: read(cert), skipVerify });
}
