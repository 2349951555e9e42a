/**
 * Writes entries and messages into frames, each after its length. The bytes are those of the generated encoders, which
 * would copy an entry's data, and then move it to make space for the entry's length.
 */
import { EMPTY } from '#core/base/bytes.ts';
import { type WireWriter, sharedWriter } from '#core/base/wire.ts';
import { type EntryInit, type MessageInit, writeEntry, writeMessage } from '#core/gen/raftpb.ts';
import type { FrameBuffer } from './frame-buffer.ts';

const ENTRY_DATA_TAG = 34;
const MESSAGE_ENTRY_TAG = 58;
/** Before its entries, a message always has six numbers. Each is two varints: its tag and its value. */
const VARINTS_BEFORE_ENTRIES = 12;

export function putEntry(entry: EntryInit, out: FrameBuffer): void {
  const { data = EMPTY } = entry;
  const writer = sharedWriter();
  writeEntryHead(entry, writer);
  out.uint64(writer.length + data.length);
  out.copy(writer.view());
  out.share(data);
}

export function putMessage(message: MessageInit, out: FrameBuffer): void {
  const { entries = [] } = message;
  // The writer gets the message without its entries, and after that what precedes the data of each entry.
  const writer = sharedWriter();
  writeMessage(entries.length === 0 ? message : { ...message, entries: undefined }, writer);
  const fieldsEnd = writer.length;
  const headEnds = entries.map((entry) => writeEntryField(entry, writer));
  const bytes = writer.view();
  out.uint64(entries.reduce((sum, { data = EMPTY }) => sum + data.length, bytes.length));
  if (entries.length === 0) return out.copy(bytes);

  let entriesAt = 0;
  for (let left = VARINTS_BEFORE_ENTRIES; left > 0; entriesAt++) if ((bytes[entriesAt] as number) < 0x80) left--;
  out.copy(bytes.subarray(0, entriesAt));
  for (const [at, { data = EMPTY }] of entries.entries()) {
    out.copy(bytes.subarray(headEnds[at - 1] ?? fieldsEnd, headEnds[at]));
    out.share(data);
  }
  out.copy(bytes.subarray(entriesAt, fieldsEnd));
}

/** Writes an entry of a message up to its data, and returns the writer's length. */
function writeEntryField(entry: EntryInit, writer: WireWriter): number {
  const start = writer.length;
  writeEntryHead(entry, writer);
  const entryBytes = writer.length - start + (entry.data?.length ?? 0);
  writer.cut(start);
  writer.uint32(MESSAGE_ENTRY_TAG, entryBytes);
  writeEntryHead(entry, writer);
  return writer.length;
}

/** Writes an entry up to its data, which is its last field. */
function writeEntryHead({ type, term, index, data = EMPTY }: EntryInit, writer: WireWriter): void {
  writeEntry({ type, term, index }, writer);
  if (data.length > 0) writer.uint32(ENTRY_DATA_TAG, data.length);
}
