/** Log entries from members of other versions either decode or fail with a clear error. */
import { expect, test } from 'vitest';
import { commandOf, entryId } from '#core/apply/command.ts';
import { encodeProposal, received } from '#core/apply/proposal.ts';
import { legacyCommandOf } from '#core/apply/legacy-command.ts';
import { AssertionError } from '#core/base/assert.ts';
import { SeededRandom } from '#core/base/random.ts';
import { utf8Encode } from '#core/base/utf8.ts';
import { WireError } from '#core/base/wire.ts';
import { encodeRequest } from '#core/gen/etcdserver.ts';
import { decodeInternalRaftRequest, encodeInternalRaftRequest } from '#core/gen/raft-internal.ts';
import { encodePutRequest, encodeTxnRequest } from '#core/gen/rpc.ts';
import { decodeConfState } from '#server/raft/conf-state.ts';

const put = encodePutRequest({ key: utf8Encode('k'), value: utf8Encode('v'), lease: 7n });
const txn = encodeTxnRequest({ success: [{ requestPut: { key: utf8Encode('k') } }] });
const ENTRIES = [
  encodeProposal(received('put', put), { ID: 5n, username: '', authRevision: 0 }),
  encodeProposal(received('txn', txn), { ID: 6n, username: '', authRevision: 0 }),
  encodeInternalRaftRequest({ header: { ID: 7n }, clusterVersionSet: { ver: '3.6.0' } }),
  encodeInternalRaftRequest({ ID: 8n, alarm: { action: 1, memberID: 3n, alarm: 1 } }),
  encodeRequest({ ID: 9n, method: 'PUT', path: '/0/version', val: '3.5.0' }),
  encodeRequest({
    ID: 10n,
    method: 'PUT',
    path: '/0/members/8e9e05/attributes',
    val: '{"name":"a","clientURLs":["http://h:1"]}',
  }),
];

function mutated(bytes: Uint8Array, random: SeededRandom): Uint8Array {
  const out = random.below(4) === 0 ? bytes.slice(0, random.below(bytes.length + 1)) : bytes.slice();
  for (let changes = random.below(3); changes > 0 && out.length > 0; changes--) {
    out[random.below(out.length)] = random.below(256);
  }
  return out;
}

function isExpectedError(error: unknown): boolean {
  return error instanceof WireError || error instanceof SyntaxError || error instanceof AssertionError;
}

test('a randomly mutated log entry either decodes or throws an expected error type', () => {
  let read = 0;
  let refused = 0;
  for (let seed = 0; seed < 6000; seed++) {
    const random = new SeededRandom(seed);
    const bytes = mutated(ENTRIES[seed % ENTRIES.length] as Uint8Array, random);
    for (const work of [
      () => {
        const entry = decodeInternalRaftRequest(bytes);
        expect(entryId(entry)).toBeTypeOf('bigint');
        expect(commandOf(entry).kind).toBeTypeOf('string');
      },
      () => legacyCommandOf(bytes),
    ]) {
      try {
        work();
        read++;
      } catch (error) {
        if (!isExpectedError(error)) throw new Error(`seed ${seed}`, { cause: error });
        refused++;
      }
    }
  }
  expect(read).toBeGreaterThan(3000);
  expect(refused).toBeGreaterThan(300);
});

test('a randomly mutated ConfState either decodes or throws an expected error type', () => {
  const text =
    '{"voters":[9372538179322589801,2],"learners":[3],"voters_outgoing":[2],"learners_next":[],"auto_leave":true}';
  for (let seed = 0; seed < 2000; seed++) {
    const bytes = mutated(utf8Encode(text), new SeededRandom(seed));
    try {
      for (const id of decodeConfState(bytes).voters) expect(id).toBeTypeOf('bigint');
    } catch (error) {
      if (!isExpectedError(error)) throw new Error(`seed ${seed}`, { cause: error });
    }
  }
});
