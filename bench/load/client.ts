import * as rpc from '#core/gen/rpc.ts';
import type { CallHandler, ClientStream } from './client-stream.ts';
import { Connection, type FlowControl } from './connection.ts';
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
} as const;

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
  readonly connection: Connection;

  static async open(port: number, flowControl?: FlowControl): Promise<Client> {
    return new Client(await Connection.open(port, flowControl));
  }

  private constructor(connection: Connection) {
    this.connection = connection;
  }

  close(): void {
    this.connection.close();
  }

  /** Sends an encoded request and returns the encoded response. */
  unary(path: string, message: Uint8Array): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      let response: Uint8Array | undefined;
      this.connection.call(path, grpcFrame(message), {
        collect: true,
        onMessage: (bytes) => {
          response = Uint8Array.from(bytes);
        },
        onEnd: (status, text) => {
          if (status === 0 && response !== undefined) resolve(response);
          else reject(new CallError(path, status, status === 0 ? 'no response' : text));
        },
      });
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
