/** The TLS settings that all client connections of a case share. */

/** PEM. `cert` and `key` are for mutual TLS. */
export interface ClientTls {
  readonly ca: string;
  readonly cert?: string;
  readonly key?: string;
}

let settings: ClientTls | undefined;

export function useTls(tls: ClientTls | undefined): void {
  settings = tls;
}

/** Undefined for plaintext. */
export function clientTls(): ClientTls | undefined {
  return settings;
}

export function clientUrl(port: number): string {
  return `${settings === undefined ? 'http' : 'https'}://127.0.0.1:${port}`;
}
