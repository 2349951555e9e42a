/** A member's name, address and ports, and what follows from them. */
import { isIP } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import type { Subject } from './authority.ts';
import type { Role } from './host.ts';

const DEFAULT_PORT = 2379;
const NAME = /^[A-Za-z0-9][\w.-]{0,62}$/;
const HOST_NAME = /^(?![\d.]+$)[a-z0-9][a-z0-9.-]{0,252}$/;
const LOOPBACK = ['localhost', '127.0.0.1', '::1'];

export interface Machine {
  readonly name: string;
  /** An IP address or a host name, at which clients and peers reach the member. */
  readonly address: string;
  /** For clients. Peers use the next port, and metrics the one after it. */
  readonly port: number;
  /** Further names for the certificates, such as that of a load balancer. */
  readonly extraNames: readonly string[];
}

export type MachineChoice = { readonly [Key in keyof Machine]?: Machine[Key] | undefined };

/** The first of the choices that sets a field wins, and the further names add up. `addresses`: those of the machine's interfaces. */
export function chooseMachine(choices: readonly MachineChoice[], addresses: readonly string[]): Machine {
  const chosen = <Key extends keyof Machine>(key: Key): MachineChoice[Key] =>
    choices.find((choice) => choice[key] !== undefined)?.[key];
  return {
    name: checkName(chosen('name') ?? hostname().replace(/\..*/, '')),
    address: checkAddress(chosen('address') ?? onlyAddress(addresses)),
    port: checkPort(chosen('port') ?? DEFAULT_PORT),
    extraNames: [...new Set(choices.flatMap(({ extraNames = [] }) => extraNames.map(checkAddress)))],
  };
}

/** The names in a member's certificate that do not stand for its machine, such as a load balancer's. */
export function extraNamesIn(hosts: readonly string[], { name, address }: Omit<Machine, 'extraNames'>): string[] {
  const own = [name, address, ...LOOPBACK];
  return hosts.filter(
    (host) => !own.includes(host) && host !== '0.0.0.0' && host !== '::' && (isIP(host) !== 0 || HOST_NAME.test(host)),
  );
}

function onlyAddress(addresses: readonly string[]): string {
  const [address, ...others] = addresses;
  if (address !== undefined && others.length === 0) return address;
  const found = address === undefined ? 'no network address' : `several addresses (${addresses.join(', ')})`;
  throw new Error(`this machine has ${found}: give --address, the one at which the other members reach it`);
}

export function checkName(name: string): string {
  if (NAME.test(name)) return name;
  throw new Error(`invalid name ${JSON.stringify(name)}: use up to 63 letters, digits, ".", "_" and "-"`);
}

/** Returns the canonical spelling, because peer URLs are compared as text. */
export function checkAddress(given: string): string {
  const address = given.toLowerCase().replace(/^\[(.*)\]$/, '$1');
  const ipv6 = isIP(address) === 6 ? URL.parse(`https://[${address}]`)?.hostname.slice(1, -1) : undefined;
  const canonical = ipv6 ?? (isIP(address) === 4 || HOST_NAME.test(address) ? address : undefined);
  if (canonical !== undefined && canonical !== '0.0.0.0' && canonical !== '::') return canonical;
  throw new Error(`invalid address ${JSON.stringify(given)}: use a host name or an IP address, without port or zone`);
}

export function checkPort(port: number): number {
  if (Number.isInteger(port) && port > 0 && port + 2 <= 0xffff) return port;
  throw new Error(`invalid port ${port}: use 1 to 65533`);
}

/** Without loopback and link-local addresses. */
export function interfaceAddresses(): string[] {
  return Object.values(networkInterfaces())
    .flatMap((each) => each ?? [])
    .filter(({ internal, address }) => !internal && !/^(?:fe80:|169\.254\.)/.test(address))
    .map(({ address }) => address);
}

export function urlOf(host: string, port: number, scheme = 'https'): string {
  return `${scheme}://${isIP(host) === 6 ? `[${host}]` : host}:${port}`;
}

export function hostAndPort(url: string): { readonly host: string; readonly port: number } {
  const { hostname: host, port, protocol } = new URL(url);
  return { host: host.replace(/^\[(.*)\]$/, '$1'), port: Number(port || (protocol === 'https:' ? 443 : 80)) };
}

export function clientUrlOf({ address, port }: Machine): string {
  return urlOf(address, port);
}

export function peerUrlOf({ address, port }: Machine): string {
  return urlOf(address, port + 1);
}

/** A host name may resolve differently here than on the peers, so such a member listens on all interfaces. */
export function listenHostOf({ address }: Machine): string {
  return isIP(address) === 0 && address !== 'localhost' ? '0.0.0.0' : address;
}

export function subjectOf({ name, address, extraNames }: Machine, role: Role): Subject {
  // With authentication on, the common name is the user, and only root may change the membership.
  if (role === 'client') return { commonName: 'root', hosts: [], usages: ['client'] };
  // Peers check the source address of a connection, which may be that of any interface.
  const hosts = [address, ...extraNames, ...LOOPBACK, ...(role === 'peer' ? interfaceAddresses() : [])];
  return { commonName: name, hosts, usages: ['server', 'client'] };
}
