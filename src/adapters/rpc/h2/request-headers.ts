/**
 * The validated headers of one request (RFC 9113 §8.3), with the gRPC fields extracted. Immutable, because requests
 * share instances.
 */

import type { RpcMetadata } from '../transport.ts';
import { refusalOf, type Refusal } from './request-refusal.ts';

/** Connection-specific HTTP/1.1 headers, which HTTP/2 forbids. */
const CONNECTION_SPECIFIC = new Set(['connection', 'keep-alive', 'proxy-connection', 'transfer-encoding', 'upgrade']);
const UPPER_CASE = /[A-Z]/;

export class RequestHeaders implements RpcMetadata {
  /** The headers exceeded HEADER_LIST_BYTES_MAX and were discarded. */
  readonly isTooLarge: boolean;
  /** Why the request is malformed, if it is. */
  readonly fault: string | undefined;
  /** Set if the request is well-formed HTTP/2 but not a valid gRPC call. */
  readonly refusal: Refusal | undefined;
  readonly path: string | undefined;
  readonly grpcEncoding: string | undefined;
  readonly grpcTimeout: string | undefined;
  /** Upper bound on the memory that the headers use. */
  readonly bytes: number;
  /** Alternating names and values. */
  readonly #fields: readonly string[];

  constructor(fields: readonly string[], isTooLarge: boolean, bytes = 0) {
    this.#fields = fields;
    this.bytes = bytes;
    this.isTooLarge = isTooLarge;
    this.fault = isTooLarge ? undefined : findFault(fields);
    this.path = this.get(':path');
    this.grpcEncoding = this.get('grpc-encoding');
    this.grpcTimeout = this.get('grpc-timeout');
    const { grpcTimeout, grpcEncoding } = this;
    const isWellFormed = !isTooLarge && this.fault === undefined;
    this.refusal = isWellFormed
      ? refusalOf({
          method: this.get(':method'),
          contentType: this.get('content-type'),
          grpcTimeout,
          grpcEncoding,
          fields,
        })
      : undefined;
  }

  get(name: string): string | undefined {
    const fields = this.#fields;
    for (let i = 0; i < fields.length; i += 2) if (fields[i] === name) return fields[i + 1];
    return undefined;
  }

  /** Whether the fields are valid as trailers, which must not contain pseudo-headers. */
  get isValidTrailer(): boolean {
    return !this.isTooLarge && this.#fields.every((name, i) => i % 2 === 1 || !name.startsWith(':'));
  }
}

function findFault(fields: readonly string[]): string | undefined {
  const pseudo = new Set<string>();
  let isRegular = false;
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string;
    const value = fields[i + 1] as string;
    if (name.startsWith(':')) {
      if (isRegular) return 'a pseudo-header field after a regular one';
      if (pseudo.has(name)) return `two fields ${name}`;
      pseudo.add(name);
    } else {
      isRegular = true;
      const fault = regularFault(name, value);
      if (fault !== undefined) return fault;
    }
  }
  return pseudoFault(pseudo, fields);
}

function regularFault(name: string, value: string): string | undefined {
  if (name === '' || UPPER_CASE.test(name)) return `a field named ${JSON.stringify(name)}`;
  if (CONNECTION_SPECIFIC.has(name)) return `the connection-specific field ${name}`;
  if (hasControlCharacter(value)) return `a control character in ${name}`;
  if (name === 'te' && value !== 'trailers') return `te: ${value}`;
  return undefined;
}

function pseudoFault(pseudo: ReadonlySet<string>, fields: readonly string[]): string | undefined {
  for (const name of [':method', ':scheme', ':path']) if (!pseudo.has(name)) return `no ${name}`;
  if (pseudo.size > (pseudo.has(':authority') ? 4 : 3)) return 'an unknown pseudo-header field';
  return fields[fields.indexOf(':path') + 1] === '' ? 'an empty :path' : undefined;
}

/** Tabs are allowed. */
function hasControlCharacter(value: string): boolean {
  for (let i = 0; i < value.length; i++) {
    const code = value.charCodeAt(i);
    if ((code < 0x20 && code !== 9) || code === 0x7f) return true;
  }
  return false;
}
