/**
 * Finds the process behind a loopback connection, by matching the socket's inode in the kernel's TCP table with each
 * process's descriptors.
 *
 * The reads are synchronous. /proc returns 4 kB at a time, so an asynchronous read of the table takes dozens of
 * event-loop iterations, which on a busy machine outlast the caller's timeout.
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

const LOOPBACK = '0100007F';
/** The connections that arrive within this time share one read of the table. */
const BATCH_MS = 25;

let nextTable: Promise<string[]> | undefined;

/** Which of `pids` opened the connection from 127.0.0.1:`port`. Undefined if none did, or the connection has closed. */
export async function dialerOf(port: number, pids: ReadonlyMap<string, number>): Promise<string | undefined> {
  nextTable ??= sleep(BATCH_MS).then(() => {
    nextTable = undefined;
    return readFileSync('/proc/net/tcp', 'latin1').split('\n');
  });
  const local = ` ${LOOPBACK}:${port.toString(16).toUpperCase().padStart(4, '0')} `;
  const inode = (await nextTable)
    .filter((row) => row.slice(0, 30).includes(local))
    .map((row) => row.trim().split(/\s+/)[9])
    // A closed connection from the same port may linger without an inode.
    .find((each) => each !== '0');
  if (inode === undefined) return undefined;
  return [...pids].find(([, pid]) => holds(pid, `socket:[${inode}]`))?.[0];
}

function holds(pid: number, wanted: string): boolean {
  const dir = `/proc/${pid}/fd`;
  const names = unlessGone(() => readdirSync(dir)) ?? [];
  return names.some((name) => unlessGone(() => readlinkSync(`${dir}/${name}`)) === wanted);
}

/** The process may exit, or close the descriptor, at any time. */
function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
