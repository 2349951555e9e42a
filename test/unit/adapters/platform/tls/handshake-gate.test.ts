import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { describe, expect, it } from 'vitest';
import { HandshakeGate } from '#adapters/platform/tls/handshake-gate.ts';

/** The parts of a socket that the gate uses. */
class FakeSocket extends EventEmitter {
  readonly remoteAddress: string;
  destroyed = false;
  head: Buffer | undefined;
  #incoming: Buffer | null = null;

  constructor(remoteAddress: string) {
    super();
    this.remoteAddress = remoteAddress;
  }

  receive(bytes: Buffer): void {
    this.#incoming = bytes;
    this.emit('readable');
  }

  read(): Buffer | null {
    const bytes = this.#incoming;
    this.#incoming = null;
    return bytes;
  }

  unshift(bytes: Buffer): void {
    this.head = bytes;
  }

  destroy(): void {
    this.destroyed = true;
  }
}

/** A record of 100 bytes. */
const HELLO = Buffer.concat([Buffer.from([0x16, 3, 1, 0, 100]), Buffer.alloc(100, 7)]);

function rig() {
  const begun: FakeSocket[] = [];
  const dropped: [FakeSocket, string][] = [];
  const gate = new HandshakeGate({
    waitMs: 10_000,
    begin: (socket) => void begun.push(socket as unknown as FakeSocket),
    onDropped: (socket, reason) => void dropped.push([socket as unknown as FakeSocket, reason]),
  });
  const connect = (address: string): FakeSocket => {
    const socket = new FakeSocket(address);
    gate.accept(socket as unknown as Socket);
    return socket;
  };
  const over = (socket: FakeSocket): void => gate.over(socket as unknown as Socket);
  return { gate, begun, dropped, connect, over };
}

const nextIteration = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
const iterations = async (count: number): Promise<void> => {
  for (let i = 0; i < count; i++) await nextIteration();
};

describe('HandshakeGate', () => {
  it('waits for the complete first TLS record, and then puts it back', async () => {
    const { begun, connect } = rig();
    const socket = connect('a');
    for (const byte of HELLO.subarray(0, -1)) socket.receive(Buffer.from([byte]));
    await iterations(3);
    expect(begun).toEqual([]);
    socket.receive(HELLO.subarray(-1));
    await iterations(3);
    expect(begun).toEqual([socket]);
    expect(socket.head?.equals(HELLO)).toBe(true);
  });

  it('does not wait for more data if the input is not a handshake, or its record is oversized', async () => {
    const { begun, connect } = rig();
    const [http, huge] = [connect('a'), connect('b')];
    http.receive(Buffer.from('G'));
    huge.receive(Buffer.from([0x16, 3, 1, 0xff, 0xff]));
    await iterations(3);
    expect(begun).toEqual([http, huge]);
  });

  it('starts handshakes round-robin by client address', async () => {
    const { begun, connect, over } = rig();
    const many = Array.from({ length: 1500 }, () => connect('many'));
    for (const socket of many) socket.receive(HELLO);
    const one = connect('one');
    one.receive(HELLO);
    await iterations(500);
    expect(begun.length).toBeLessThanOrEqual(1024);
    expect(begun.indexOf(one)).toBeGreaterThanOrEqual(0);
    expect(begun.indexOf(one)).toBeLessThan(3);
    for (const socket of begun.slice()) over(socket);
    await iterations(500);
    expect(begun.length).toBeGreaterThan(1024);
  });

  it('drops the oldest connection of the busiest address when the queue is full', async () => {
    const { begun, dropped, connect } = rig();
    const one = connect('one');
    one.receive(HELLO);
    const many = Array.from({ length: 8200 }, () => {
      const socket = connect('many');
      socket.receive(HELLO);
      return socket;
    });
    expect(dropped.length).toBe(8201 - 8192);
    expect(dropped.every(([socket, reason]) => socket !== one && reason === 'too many handshakes')).toBe(true);
    expect(dropped[0]?.[0]).toBe(many[0]);
    await iterations(5);
    expect(begun).toContain(one);
  });

  it('drops the oldest silent connection when there are too many', () => {
    const { gate, dropped, connect } = rig();
    const silent = Array.from({ length: 9000 }, () => connect('a'));
    expect(gate.size).toBe(8192);
    expect(dropped.length).toBe(9000 - 8192);
    expect(dropped[0]?.[0]).toBe(silent[0]);
    expect(silent[0]?.destroyed).toBe(true);
  });

  it('accepts a burst before it starts handshakes, but does not postpone them indefinitely', async () => {
    const { begun, connect } = rig();
    const counts: number[] = [];
    for (let i = 0; i < 20; i++) {
      connect('a').receive(HELLO);
      await nextIteration();
      counts.push(begun.length);
    }
    expect(counts[10]).toBe(0);
    expect(counts[19]).toBeGreaterThan(0);
  });

  it('drops a queued connection that keeps sending', async () => {
    const { begun, dropped, connect } = rig();
    const socket = connect('a');
    socket.receive(HELLO);
    socket.receive(Buffer.alloc(40_000));
    await iterations(3);
    expect([begun, dropped]).toEqual([[], [[socket, 'too much data before the handshake']]]);
  });

  it('removes connections that break, before or after their first record', async () => {
    const { gate, dropped, connect } = rig();
    const [early, late] = [connect('a'), connect('b')];
    early.emit('error', new Error('read ECONNRESET'));
    expect(dropped.map(([, reason]) => reason)).toEqual(['read ECONNRESET']);
    late.receive(HELLO);
    late.destroyed = true;
    await iterations(3);
    expect(gate.size).toBe(0);
  });
});
