import { once } from 'node:events';
import { get } from 'node:http';
import { type AddressInfo, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { ChunkedBody } from '#adapters/peer/codec/chunked-body.ts';
import { StreamInput } from '#adapters/peer/codec/stream-input.ts';
import { DirectResponse } from '#adapters/peer/direct-response.ts';

const CHUNKED = 'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n';
const BODY = '5\r\nhello\r\n6\r\n world\r\n0\r\n\r\n';

function slices(bytes: Buffer, length: number): Buffer[] {
  return Array.from({ length: Math.ceil(bytes.length / length) }, (_, n) =>
    bytes.subarray(n * length, (n + 1) * length),
  );
}

/** Resolves with the body, or with the error. */
async function fetched(response: string, writeBytes: number, keep = (data: Uint8Array) => data.slice()) {
  const server = createServer({ noDelay: true }, (socket) => {
    const respond = async () => {
      for (const part of slices(Buffer.from(response), writeBytes)) await sleep(1, socket.write(part));
      socket.end();
    };
    socket.on('error', () => {}).once('data', () => void respond());
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const direct = new DirectResponse();
  const options = {
    host: '127.0.0.1',
    port: (server.address() as AddressInfo).port,
    agent: false,
    onread: direct.onread,
  };
  const request = get(options);
  direct.attach(request);
  const parts: Uint8Array[] = [];
  return new Promise<string>((resolve) => {
    const fail = (error: Error) => resolve(error.message);
    request.on('error', fail).on('response', (incoming) => {
      incoming.on('error', fail).on('end', () => resolve(Buffer.concat(parts).toString()));
      direct.read(incoming, (data) => parts.push(keep(data)));
    });
  });
}

test.each([
  ['a chunked body', CHUNKED + BODY, 'hello world'],
  ['a body after an interim response', `HTTP/1.1 103 Early Hints\r\n\r\n${CHUNKED}${BODY}`, 'hello world'],
  ['another spelling of the coding', CHUNKED.replace('chunked', 'Chunked') + BODY, 'hello world'],
  ["a proxy's body that ends with the connection", 'HTTP/1.0 200 OK\r\n\r\nhello world', 'hello world'],
  ['a truncated body', `${CHUNKED}5\r\nhel`, 'aborted'],
  ['a malformed body', `${CHUNKED}5\r\nhello!\r\n`, 'malformed chunked encoding'],
])('%s is read alike, however it is split', async (_, response, expected) => {
  for (const writeBytes of [1, 7, 1000]) expect(await fetched(response, writeBytes)).toBe(expected);
});

test('poisoning reveals a planted reference to the read buffer', async () => {
  // One read holds the entire response, so only the poison overwrites it.
  const body = await fetched(CHUNKED + BODY, 1000, (data) => data as Uint8Array<ArrayBuffer>);
  expect(body).toBe('\ufffd'.repeat('hello world'.length));
});

test('chunks decode to their data, for any spelling and any boundaries', async () => {
  const chunk = fc.tuple(
    fc.uint8Array({ minLength: 1, maxLength: 300, size: 'max' }),
    fc.constantFrom('', ';a=b', ' '),
  );
  await fc.assert(
    fc.property(fc.array(chunk), fc.integer({ min: 1, max: 400 }), (chunks, readBytes) => {
      const encoded = chunks.flatMap(([data, extension], at) => {
        const size = data.length.toString(16);
        return [
          Buffer.from(`${at % 2 === 0 ? size : `0${size.toUpperCase()}`}${extension}\r\n`),
          data,
          Buffer.from('\r\n'),
        ];
      });
      const body = new ChunkedBody();
      const input = Buffer.concat([...encoded, Buffer.from('0\r\nA: b\r\n\r\n')]);
      const parts = slices(input, readBytes).flatMap((part) => body.decode(part));
      expect(Buffer.concat(parts).equals(Buffer.concat(chunks.map(([data]) => data)))).toBe(true);
      expect(body.hasEnded).toBe(true);
    }),
    { seed: 1 },
  );
});

test.each([
  '\r\n',
  ';a\r\n',
  'g\r\n',
  '-1\r\n',
  '0x1\r\n',
  '1\na',
  '1\ra',
  '1;a\n',
  '1\r\na\rb',
  'f'.repeat(14),
  '0'.repeat(5000),
])('malformed chunk %# is refused', (text) =>
  expect(() => new ChunkedBody().decode(Buffer.from(text))).toThrow('malformed chunked encoding'),
);

test.each([4096, 4097, 9_000_001])('a field of %i bytes outlives the chunks that it came in', (length) => {
  const sent = Buffer.alloc(length, 'abcdefg');
  const input = new StreamInput();
  const results = slices(Buffer.from(sent), 3000).map((chunk) => {
    input.push(chunk);
    const field = input.bytes(length);
    chunk.fill(0);
    return field;
  });
  expect(sent.equals(results.pop()!)).toBe(true);
  expect(new Set(results)).toEqual(new Set([undefined]));
});
