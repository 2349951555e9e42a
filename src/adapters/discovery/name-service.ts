/** The DNS lookups needed to bootstrap a cluster. */

export interface SrvRecord {
  /** As in the record; it may have a trailing dot. */
  readonly target: string;
  readonly port: number;
}

export interface NameService {
  /** The records of `_SERVICE._tcp.DOMAIN`, the preferred ones first. Rejects with an Error of one line. */
  srv(service: string, domain: string): Promise<readonly SrvRecord[]>;
  /** Resolves a host to one address, preferring IPv4. An IP address resolves to itself. Rejects with a one-line Error. */
  address(host: string): Promise<string>;
}
