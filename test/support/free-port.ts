/**
 * Gives each process its own TCP ports, so that no other test takes the port of a member that is restarting.
 *
 * A process owns a block of ports while it listens on the block's first port. The kernel thus arbitrates among workers,
 * campaigns and concurrent runs, and frees the blocks of a process that has ended.
 */
import { randomInt } from 'node:crypto';
import { createServer, type Server } from 'node:net';

/** All blocks are below the kernel's ephemeral range, so that no outgoing connection takes a port. */
const FIRST_PORT = 12_000;
const BLOCK_PORTS = 250;
const BLOCKS = 80;

/** The ports of the newest block that no caller has received. A process never returns a port twice. */
let unused = { from: 0, end: 0 };
let previous: Promise<unknown> = Promise.resolve();

export function freePort(): Promise<number> {
  return freePorts(1);
}

/** Returns the first of `count` consecutive ports that are unused on 127.0.0.1. */
export function freePorts(count: number): Promise<number> {
  // One at a time, or concurrent callers would each claim a block.
  const taken = previous.then(() => take(count));
  previous = taken.catch(() => {});
  return taken;
}

async function take(count: number): Promise<number> {
  if (count >= BLOCK_PORTS) throw new Error(`a block has fewer than ${count} ports`);
  for (let found = 0; found < count;) {
    if (unused.from === unused.end) [unused, found] = [await claimBlock(), 0];
    const probe = await listen(unused.from++);
    if (probe !== undefined) await new Promise((resolve) => probe.close(resolve));
    found = probe === undefined ? 0 : found + 1;
  }
  return unused.from - count;
}

async function claimBlock(): Promise<{ from: number; end: number }> {
  const start = randomInt(BLOCKS);
  for (let i = 0; i < BLOCKS; i++) {
    const port = FIRST_PORT + ((start + i) % BLOCKS) * BLOCK_PORTS;
    if ((await listen(port))?.unref()) return { from: port + 1, end: port + BLOCK_PORTS };
  }
  throw new Error(`all ${BLOCKS} blocks of ports from ${FIRST_PORT} are taken`);
}

function listen(port: number): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', () => resolve(undefined));
    server.listen(port, '127.0.0.1', () => resolve(server));
  });
}
