/** A large request reaches its log entry intact, however the socket's reads split it. */
import { expect, test } from 'vitest';
import { FrameParser } from '#adapters/rpc/h2/frame-parser.ts';
import { MessageAssembler } from '#adapters/rpc/h2/message-assembler.ts';
import { Flag, FRAME_BYTES_MAX, PREFACE } from '#adapters/rpc/h2/protocol.ts';
import { encodeProposal, received } from '#core/apply/proposal.ts';
import { encodeInternalRaftRequest } from '#core/gen/raft-internal.ts';
import { encodePutRequest } from '#core/gen/rpc.ts';

const PUT = { key: Buffer.from('key'), value: Buffer.alloc(100_000, 'abcdefg') };

function framed(request: Uint8Array): Buffer {
  const message = Buffer.concat([Buffer.alloc(5), request]);
  message.writeUInt32BE(request.length, 1);
  const parts: Uint8Array[] = [PREFACE];
  for (let at = 0; at < message.length; at += FRAME_BYTES_MAX) {
    const payload = message.subarray(at, at + FRAME_BYTES_MAX);
    const header = Buffer.of(0, 0, 0, 0, at + payload.length === message.length ? Flag.EndStream : 0, 0, 0, 0, 7);
    header.writeUIntBE(payload.length, 0, 3);
    parts.push(header, payload);
  }
  return Buffer.concat(parts);
}

function receive(readBytes: number): Uint8Array {
  const requests: Uint8Array[] = [];
  const assembler = new MessageAssembler(
    { assembled: (bytes) => requests.push(bytes), assemblyFailed: ({ message }) => expect.fail(message) },
    Infinity,
  );
  const parser = new FrameParser({
    frame: (_type, flags, streamId, buf, start, end) => {
      assembler.feed(buf, start, end);
      expect([streamId, flags]).toEqual([7, requests.length === 0 ? 0 : Flag.EndStream]);
    },
  });
  const input = framed(encodePutRequest(PUT));
  for (let at = 0; at < input.length; at += readBytes) parser.feed(input.subarray(at, at + readBytes), () => false);
  return requests[0]!;
}

function isEntryOf(entry: Uint8Array, header: Parameters<typeof encodeProposal>[1]): boolean {
  return Buffer.from(encodeInternalRaftRequest({ put: encodePutRequest(PUT), header })).equals(entry);
}

test.each([5, 2100, 16_384, 16_393, 65_536])('a request in reads of %i bytes becomes its entry', (readBytes) => {
  const request = receive(readBytes);
  const header = { ID: 2n ** 63n, username: 'kube-apiserver-etcd-client', authRevision: 5 };
  const entry = encodeProposal(received('put', request), header);
  expect(isEntryOf(entry, header)).toBe(true);
});

test('a long header and a second proposal leave earlier entries intact', () => {
  const proposal = received('put', receive(65_536));
  const headers = ['x'.repeat(200), 'first', 'second'].map((username) => ({ ID: 1n, username, authRevision: 1 }));
  const entries = headers.map((header) => encodeProposal(proposal, header));
  expect(entries.map((entry, at) => isEntryOf(entry, headers[at]!))).toEqual([true, true, true]);
});
