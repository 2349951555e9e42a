/** Reads a data directory in etcd's layout, so that two directories can be compared. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { decodeMetadata } from '#core/gen/etcdserver.ts';
import { decodeConfChange, decodeEntry, decodeHardState, EntryType } from '#core/gen/raftpb.ts';
import { decodeSnapshot } from '#core/gen/walpb.ts';
import { NodeFileSystem } from '#adapters/platform/node-file-system.ts';
import { DatabaseReader } from '#adapters/storage/bbolt/database-reader.ts';
import { StoredSnapshots } from './stored-snapshots.ts';
import { RecordType } from '#adapters/storage/wal/format.ts';
import { SegmentReader } from '#adapters/storage/wal/segment-reader.ts';

const files = new NodeFileSystem();

/** Every row by bucket, as text. */
export function bucketsOf(path: string): Record<string, Record<string, string>> {
  using file = files.open(path, 'read');
  const reader = new DatabaseReader(file);
  const buckets: Record<string, Record<string, string>> = {};
  for (const [name, bucket] of reader.buckets()) {
    const rows: Record<string, string> = {};
    for (const { key, value } of reader.rows(bucket)) rows[latin1(key)] = latin1(value);
    buckets[name] = rows;
  }
  return buckets;
}

/** Every WAL record except the CRC records. */
export function recordsOf(walDir: string): unknown[] {
  const records: unknown[] = [];
  for (const name of readdirSync(walDir).filter((file) => file.endsWith('.wal'))) {
    const file = files.open(join(walDir, name), 'read');
    const reader = new SegmentReader(file, name, true, undefined);
    while (reader.next() === 'record') {
      if (reader.type !== RecordType.crc)
        records.push({ name, type: reader.type, ...decoded(reader.type, reader.data) });
    }
    file.close();
  }
  return records;
}

function decoded(type: number, data: Uint8Array): object {
  if (type === RecordType.metadata) return decodeMetadata(data);
  if (type === RecordType.state) return decodeHardState(data);
  if (type === RecordType.snapshot) return decodeSnapshot(data);
  const entry = decodeEntry(data);
  // Compare conf changes in decoded form, because etcd omits zero-valued fields since 3.7.
  if (entry.type === EntryType.EntryConfChange) {
    const change = decodeConfChange(entry.data);
    return { ...entry, data: { ...change, context: latin1(change.context) } };
  }
  return { ...entry, data: latin1(entry.data) };
}

/** The name, metadata and members of the newest .snap file. */
export function snapOf(dir: string): unknown {
  const snaps = new StoredSnapshots(files, dir);
  const snapshot = snaps.newest();
  const store = JSON.parse(latin1(snapshot?.data ?? new Uint8Array(0))) as { Root: object };
  return { names: snaps.list(), metadata: snapshot?.metadata, members: valuesOf(store.Root) };
}

interface Node {
  readonly Value?: string;
  readonly Children?: Readonly<Record<string, Node>> | null;
}

function valuesOf(node: Node, path = ''): [string, string][] {
  const own: [string, string][] = node.Value === undefined || node.Value === '' ? [] : [[path, node.Value]];
  return [
    ...own,
    ...Object.entries(node.Children ?? {}).flatMap(([name, child]) => valuesOf(child, `${path}/${name}`)),
  ];
}

function latin1(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('latin1');
}
