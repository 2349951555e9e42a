import { once } from 'node:events';
import { createServer, get, type ServerResponse } from 'node:http';
import { connect, type AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { writeBodyPart } from '#adapters/peer/stream-writer.ts';

/** Short and long parts take different paths to the socket, and an empty chunk would end the body. */
const PARTS = [1, 0, 15, 16, 4000, 4001, 2, 3_000_000, 3, 256].map((length, i) =>
  `${i}abcdef`.repeat(length).slice(0, length),
);

/** A long part of even length comes in several segments, of which the last is short. */
function segmentsOf(part: string): Buffer[] {
  const isSplit = part.length > 100 && part.length % 2 === 0;
  return (isSplit ? [part.slice(0, 9), part.slice(9, -5), part.slice(-5)] : [part]).map((text) => Buffer.from(text));
}

async function serve(isSpread: boolean): Promise<number> {
  const respond = async (response: ServerResponse) => {
    response.flushHeaders();
    const written = [];
    for (const part of PARTS) {
      written.push(new Promise((resolve) => writeBodyPart(response, segmentsOf(part), resolve)));
      if (isSpread) await new Promise(setImmediate);
    }
    await Promise.all(written);
    response.end();
  };
  const server = createServer((_, response) => void respond(response));
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

test.each([false, true])(
  'body parts arrive in order (written in separate event-loop iterations: %s)',
  async (isSpread) => {
    const [response] = await once(get({ host: '127.0.0.1', port: await serve(isSpread), agent: false }), 'response');
    expect((await text(response)) === PARTS.join('')).toBe(true);
  },
);

test('an HTTP/1.0 client gets the body without chunked encoding', async () => {
  const socket = connect(await serve(true), '127.0.0.1');
  socket.write('GET / HTTP/1.0\r\n\r\n');
  expect((await text(socket)).split('\r\n\r\n')[1] === PARTS.join('')).toBe(true);
});
