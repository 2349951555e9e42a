import { readdir, readFile, readlink } from 'node:fs/promises';

/**
 * Finds which of `pids` opened the connection from 127.0.0.1:`port`, by matching the socket's inode in the kernel's TCP
 * table with each process's descriptors. Resolves to undefined if none did, or the connection has closed.
 */
export async function dialerOf(port: number, pids: ReadonlyMap<string, number>): Promise<string | undefined> {
  const inode = await inodeOf(port);
  if (inode === undefined) return undefined;
  const wanted = `socket:[${inode}]`;
  for (const [name, pid] of pids) if (await holds(pid, wanted)) return name;
  return undefined;
}

const LOOPBACK = '0100007F';

async function inodeOf(port: number): Promise<string | undefined> {
  const local = `${LOOPBACK}:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const line = (await readFile('/proc/net/tcp', 'latin1'))
    .split('\n')
    .find((row) => row.slice(0, 30).includes(` ${local} `));
  const inode = line?.trim().split(/\s+/)[9];
  return inode === '0' ? undefined : inode;
}

async function holds(pid: number, wanted: string): Promise<boolean> {
  const dir = `/proc/${pid}/fd`;
  const names = await readdir(dir).catch(() => []);
  const links = await Promise.all(names.map((name) => readlink(`${dir}/${name}`).catch(() => '')));
  return links.includes(wanted);
}
