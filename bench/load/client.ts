import * as rpc from '#core/gen/rpc.ts';
import type { CallHandler, ClientStream } from './client-stream.ts';
import { Connection, type FlowControl, RESET_WITH_CANCEL } from './connection.ts';
import { grpcFrame } from './grpc-frame.ts';

export const PATH = {
  range: '/etcdserverpb.KV/Range',
  rangeStream: '/etcdserverpb.KV/RangeStream',
  put: '/etcdserverpb.KV/Put',
  deleteRange: '/etcdserverpb.KV/DeleteRange',
  txn: '/etcdserverpb.KV/Txn',
  compact: '/etcdserverpb.KV/Compact',
  watch: '/etcdserverpb.Watch/Watch',
  leaseGrant: '/etcdserverpb.Lease/LeaseGrant',
  leaseRevoke: '/etcdserverpb.Lease/LeaseRevoke',
  leaseKeepAlive: '/etcdserverpb.Lease/LeaseKeepAlive',
  hashKv: '/etcdserverpb.Maintenance/HashKV',
  snapshot: '/etcdserverpb.Maintenance/Snapshot',
  defragment: '/etcdserverpb.Maintenance/Defragment',
  status: '/etcdserverpb.Maintenance/Status',
  memberAdd: '/etcdserverpb.Cluster/MemberAdd',
  memberRemove: '/etcdserverpb.Cluster/MemberRemove',
  moveLeader: '/etcdserverpb.Maintenance/MoveLeader',
} as const;

/** grpc-status. */
const DEADLINE_EXCEEDED = 4;
export const UNAVAILABLE = 14;

/** A call that did not end with grpc-status 0. */
export class CallError extends Error {
  override readonly name = 'CallError';
  readonly status: number;
  /** The message without the path. */
  readonly text: string;

  constructor(path: string, status: number, text: string) {
    super(`${path}: ${text}`);
    this.status = status;
    this.text = text;
  }
}

/** Promise-based calls on one connection, for what a case does besides its load. */
export class Client {
  #connection: Connection;
  readonly #open: () => Promise<Connection>;
  readonly #deadlineMs: number | undefined;
  /** Defined between disconnect() and reconnect(). */
  #outage: PromiseWithResolvers<void> | undefined;

  /** `deadlineMs` is the time that each unary call may take. Default: no limit. */
  static async open(port: number, flowControl?: FlowControl, deadlineMs?: number): Promise<Client> {
    const open = (): Promise<Connection> => Connection.open(port, flowControl);
    return new Client(await open(), open, deadlineMs);
  }

  private constructor(connection: Connection, open: () => Promise<Connection>, deadlineMs: number | undefined) {
    this.#connection = connection;
    this.#open = open;
    this.#deadlineMs = deadlineMs;
  }

  get connection(): Connection {
    return this.#connection;
  }

  /** Resolves at the reconnection. Undefined while the client is connected. */
  get reconnected(): Promise<void> | undefined {
    return this.#outage?.promise;
  }

  close(): void {
    this.connection.close();
  }

  /** For an intended loss of the server. Calls in flight fail, and later unary calls wait, as in etcd's Go client. */
  disconnect(): void {
    this.#outage = Promise.withResolvers();
    this.connection.abort(UNAVAILABLE, 'in flight when the member ended');
  }

  async reconnect(): Promise<void> {
    this.#connection = await this.#open();
    this.#outage?.resolve();
    this.#outage = undefined;
  }

  /** Sends an encoded request and returns the encoded response. The deadline counts from `sinceMs`, or from now. */
  unary(path: string, message: Uint8Array, sinceMs?: number): Promise<Uint8Array> {
    if (this.#outage !== undefined) {
      const waitingSinceMs = sinceMs ?? performance.now();
      return this.#outage.promise.then(() => this.unary(path, message, waitingSinceMs));
    }
    return new Promise((resolve, reject) => {
      const { connection } = this;
      const spentMs = sinceMs === undefined ? 0 : Math.floor(performance.now() - sinceMs);
      const timeoutMs = this.#deadlineMs === undefined ? undefined : this.#deadlineMs - spentMs;
      const expired = (): CallError => new CallError(path, DEADLINE_EXCEEDED, 'deadline exceeded');
      if (timeoutMs !== undefined && timeoutMs <= 0) throw expired();
      let response: Uint8Array | undefined;
      const handler: CallHandler = {
        collect: true,
        onMessage: (bytes) => {
          response = Uint8Array.from(bytes);
        },
        onEnd: (status, text) => {
          clearTimeout(timer);
          if (status === 0 && response !== undefined) resolve(response);
          // At the deadline, grpc-go resets the stream instead of sending a status.
          else if (timeoutMs !== undefined && text === RESET_WITH_CANCEL) reject(expired());
          else reject(new CallError(path, status, status === 0 ? 'no response' : text));
        },
      };
      const stream = connection.call(path, grpcFrame(message), handler, timeoutMs);
      const onDeadline = (): void => {
        connection.cancel(stream);
        reject(expired());
      };
      const timer = timeoutMs === undefined ? undefined : setTimeout(onDeadline, timeoutMs);
    });
  }

  /** Reads and discards a response stream. Returns its number of messages and bytes. */
  drain(path: string, message: Uint8Array): Promise<{ messages: number; bytes: number }> {
    return new Promise((resolve, reject) => {
      let messages = 0;
      let bytes = 0;
      this.connection.call(path, grpcFrame(message), {
        collect: false,
        onMessage: (_message, lengthBytes) => {
          messages++;
          bytes += lengthBytes;
        },
        onEnd: (status, text) => {
          if (status === 0) resolve({ messages, bytes });
          else reject(new CallError(path, status, text));
        },
      });
    });
  }

  open(path: string, handler: CallHandler): ClientStream {
    return this.connection.open(path, handler);
  }

  send(stream: ClientStream, message: Uint8Array): void {
    this.connection.send(stream, grpcFrame(message));
  }

  async range(request: rpc.RangeRequestInit): Promise<rpc.RangeResponse> {
    return rpc.decodeRangeResponse(await this.unary(PATH.range, rpc.encodeRangeRequest(request)));
  }

  async put(request: rpc.PutRequestInit): Promise<rpc.PutResponse> {
    return rpc.decodePutResponse(await this.unary(PATH.put, rpc.encodePutRequest(request)));
  }

  async txn(request: rpc.TxnRequestInit): Promise<rpc.TxnResponse> {
    return rpc.decodeTxnResponse(await this.unary(PATH.txn, rpc.encodeTxnRequest(request)));
  }

  async compact(request: rpc.CompactionRequestInit): Promise<void> {
    await this.unary(PATH.compact, rpc.encodeCompactionRequest(request));
  }

  async leaseGrant(request: rpc.LeaseGrantRequestInit): Promise<bigint> {
    return rpc.decodeLeaseGrantResponse(await this.unary(PATH.leaseGrant, rpc.encodeLeaseGrantRequest(request))).ID;
  }

  async status(): Promise<rpc.StatusResponse> {
    return rpc.decodeStatusResponse(await this.unary(PATH.status, rpc.encodeStatusRequest({})));
  }

  /** The store's revision. */
  async revision(): Promise<number> {
    const { header } = await this.range({ key: Uint8Array.of(0), countOnly: true });
    if (header === undefined) throw new Error('a response without a header');
    return header.revision;
  }

  /** How many keys lie in [key, rangeEnd). */
  async count(range: { key: Uint8Array; rangeEnd: Uint8Array }): Promise<number> {
    return (await this.range({ ...range, countOnly: true })).count;
  }
}
