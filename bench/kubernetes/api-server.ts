import { Client } from '../load/client.ts';
import type { Resource } from './resources.ts';

/** A resource's connection carries its writes and its watch, as in kube-apiserver. */
type Purpose = Resource | 'LISTs' | 'compactions';

/** The connections of one API server to one member, with the flow control of etcd's Go client. */
export class ApiServer {
  readonly port: number;
  readonly #clients = new Map<Purpose, Client>();

  constructor(port: number) {
    this.port = port;
  }

  async connect(resources: readonly Resource[], deadlineMs?: number): Promise<void> {
    for (const purpose of new Set<Purpose>([...resources, 'LISTs', 'compactions']))
      this.#clients.set(purpose, await Client.open(this.port, 'grpc-go', deadlineMs));
  }

  client(purpose: Purpose): Client {
    const client = this.#clients.get(purpose);
    if (client === undefined) throw new Error('the API server has no connection for this resource');
    return client;
  }

  /** Requests that are due meanwhile are sent afterwards. */
  async pausedDuring(work: () => Promise<void>): Promise<void> {
    for (const { connection } of this.#clients.values()) connection.pause();
    await work();
    for (const { connection } of this.#clients.values()) connection.resume();
  }

  disconnect(): void {
    for (const client of this.#clients.values()) client.disconnect();
  }

  async reconnect(): Promise<void> {
    await Promise.all([...this.#clients.values()].map((client) => client.reconnect()));
  }

  close(): void {
    for (const client of this.#clients.values()) client.close();
  }
}
