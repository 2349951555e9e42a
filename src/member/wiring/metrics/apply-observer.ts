/** Records apply durations, and logs slow applies. */
import type { EntryOrigin } from '#core/apply/auth-command.ts';
import type { Command } from '#core/apply/command.ts';
import { goDuration } from '#core/base/go-duration.ts';
import type { EtcdMetrics } from '#adapters/observability/etcd-metrics.ts';
import type { TxnRequest } from '#core/gen/rpc.ts';
import type { Logger } from '#core/ports/logger.ts';
import { CellsByKind, operationName } from './request-durations.ts';

export class ApplyObserver {
  readonly #metrics: EtcdMetrics;
  readonly #logger: Logger;
  readonly #warningMs: number;
  readonly #durations: CellsByKind;

  /** Warns of applies that take longer than `warningMs`. */
  constructor(metrics: EtcdMetrics, logger: Logger, warningMs: number) {
    this.#metrics = metrics;
    this.#logger = logger;
    this.#warningMs = warningMs;
    this.#durations = new CellsByKind((kind, success) =>
      metrics.server.applyDuration.with('v3', operationName(kind), success),
    );
  }

  applied(command: Command, seconds: number, success: boolean, origin?: EntryOrigin): void {
    this.#durations.cell(command.kind, success).observe(seconds);
    if (seconds * 1000 < this.#warningMs) return;
    this.#metrics.server.slowApply.inc();
    this.#logger.warn('apply request took too long', {
      took: goDuration(seconds * 1000),
      'expected-duration': goDuration(this.#warningMs),
      request: requestText(command),
      ...(origin?.username && { user: origin.username }),
    });
  }
}

// Formats a request for the log in etcd's style. It shows keys and sizes, never values or the content of auth requests.

const KEY_BYTES_MAX = 128;

export function requestText(command: Command): string {
  switch (command.kind) {
    case 'put': {
      const { key, value } = command.request;
      return `put:<key:${keyText(key)} value_size:${value.length} >`;
    }
    case 'deleteRange': {
      const { key, rangeEnd } = command.request;
      const end = rangeEnd.length === 0 ? '' : `range_end:${keyText(rangeEnd)} `;
      return `delete_range:<key:${keyText(key)} ${end}>`;
    }
    case 'txn': {
      const { compare, success, failure } = command.request;
      const key = firstKey(command.request);
      return `txn:<${key === undefined ? '' : `key:${keyText(key)} `}compare:${compare.length} success:${success.length} failure:${failure.length} >`;
    }
    case 'compaction':
      return `compaction:<revision:${command.request.revision} >`;
    case 'leaseGrant':
      return `lease_grant:<ttl:${command.request.TTL}-second id:${command.request.ID.toString(16)} >`;
    case 'leaseRevoke':
      return `lease_revoke:<id:${command.request.ID.toString(16)} >`;
    default:
      return command.kind;
  }
}

function firstKey({ compare, success, failure }: TxnRequest): Uint8Array | undefined {
  const op = success[0] ?? failure[0];
  const request = compare[0] ?? op?.requestPut ?? op?.requestDeleteRange ?? op?.requestRange;
  return request?.key ?? (op?.requestTxn && firstKey(op.requestTxn));
}

function keyText(key: Uint8Array): string {
  const shown = Buffer.from(key.subarray(0, KEY_BYTES_MAX)).toString();
  return key.length > KEY_BYTES_MAX ? `${JSON.stringify(shown)}... key_size:${key.length}` : JSON.stringify(shown);
}
