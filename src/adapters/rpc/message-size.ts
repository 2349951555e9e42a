/**
 * Limits the memory that a request can expand to: a two-byte field decodes to an object of about 100 bytes. The checks
 * scan the encoded message before it is decoded.
 */
import { etcdError } from '#core/base/etcd-error.ts';
import { WireError, WireReader } from '#core/base/wire.ts';
import { KVService } from '#core/gen/services.ts';

/** Messages up to this size are not checked: they cannot contain enough fields to matter. */
const SMALL_BYTES = 16 * 1024;
/** Far above the field count of any legitimate request, apart from the three lists of a txn. */
const FIELDS_MAX = 20_000;
/**
 * Limit on the fields of a txn, nested txns included: a multiple of the limit for one list, but at least
 * NESTED_FIELDS_MIN. That admits the largest txn of two levels that etcd accepts by default, 128 txns of 192 entries.
 */
const NESTED_OPS_FACTOR = 32;
const NESTED_FIELDS_MIN = 65_536;

/** Runs before anything decodes a request: its handler, its span or the log of slow requests. */
export function checkRequestSize(path: string, message: Uint8Array, txnOpsMax: number): void {
  checkFields(message, txnOpsMax);
  if (path === KVService.methods.Txn.path) checkTxnSize(message, txnOpsMax);
}

/** Throws WireError if the message is malformed or has more fields than a request may have. */
export function checkFields(message: Uint8Array, txnOpsMax = 0): void {
  if (message.length <= SMALL_BYTES) return;
  const fieldsMax = Math.max(FIELDS_MAX, 3 * txnOpsMax);
  const reader = new WireReader(message);
  for (let fields = 0; reader.more(); fields++) {
    if (fields > fieldsMax) throw new WireError(`more than ${fieldsMax} fields`);
    reader.skip(reader.tag());
  }
}

/** Tags of TxnRequest: compare, success, failure. */
const COMPARE = 0x0a;
const SUCCESS = 0x12;
const FAILURE = 0x1a;
/** Tag of RequestOp.request_txn. */
const NESTED_TXN = 0x22;

/**
 * Throws TooManyOps if any list in the encoded TxnRequest, nested ones included, is longer than `opsMax`, or if the
 * total exceeds its limit. Throws WireError if the message is malformed.
 */
export function checkTxnSize(txn: Uint8Array, opsMax: number): void {
  if (txn.length <= 2 * opsMax) return;
  new TxnScan(txn, opsMax).txn();
}

class TxnScan {
  readonly #reader: WireReader;
  readonly #opsMax: number;
  #left: number;

  constructor(bytes: Uint8Array, opsMax: number) {
    this.#reader = new WireReader(bytes);
    this.#opsMax = opsMax;
    this.#left = Math.max(NESTED_OPS_FACTOR * opsMax, NESTED_FIELDS_MIN);
  }

  txn(): void {
    const reader = this.#reader;
    const counts = { [COMPARE]: 0, [SUCCESS]: 0, [FAILURE]: 0 };
    while (reader.more()) {
      const tag = reader.tag();
      this.#take();
      if (tag !== COMPARE && tag !== SUCCESS && tag !== FAILURE) {
        reader.skip(tag);
        continue;
      }
      if (++counts[tag] > this.#opsMax) throw etcdError('TooManyOps');
      if (tag === COMPARE) reader.skip(tag);
      else this.#op();
    }
  }

  #op(): void {
    const reader = this.#reader;
    const mark = reader.enter();
    while (reader.more()) {
      const tag = reader.tag();
      this.#take();
      if (tag !== NESTED_TXN) {
        reader.skip(tag);
        continue;
      }
      const inner = reader.enter();
      this.txn();
      reader.leave(inner);
    }
    reader.leave(mark);
  }

  #take(): void {
    if (--this.#left < 0) throw etcdError('TooManyOps');
  }
}
