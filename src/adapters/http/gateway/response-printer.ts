/** Converts protobuf to JSON. Fields appear in declaration order under their proto names; zero values are omitted. */
import { WireError, WireReader } from '#core/base/wire.ts';
import type { FieldSchema, MessageSchema } from './schema.ts';
import { SegmentReader, type Segments } from './segment-reader.ts';

const PIECE_CHARS = 16 * 1024;
/** A longer message or byte string is printed in parts. A multiple of 3, so that base64 pads only the last part. */
const PART_BYTES = 6 * 1024;
/** A tag, and a length or a number. */
const PREFIX_BYTES_MAX = 15;

/** Formatting options for the JSON text. */
export interface Style {
  readonly separator: string;
  readonly quote: (text: string) => string;
}

/** The printed values of each field, by field index. */
type Slots = (string[] | undefined)[];

/** The text that printChunks() has not yielded yet. */
interface Output {
  text: string;
}

export class ResponsePrinter {
  readonly #style: Style;

  constructor(style: Style) {
    this.#style = style;
  }

  print(schema: MessageSchema, bytes: Uint8Array): string {
    return this.#message(schema, new WireReader(bytes));
  }

  /**
   * Yields the text of print() in pieces of about 16 KiB, and reads `source` only as the pieces are taken. The closing
   * brace follows the end of the source, so the text is never valid JSON after an error. Throws WireError if a field
   * arrives after a repeated or long field that it should precede. The server writes no such message.
   */
  async *printChunks(schema: MessageSchema, source: Segments): AsyncGenerator<string> {
    const input = new SegmentReader(source);
    const output = { text: '' };
    try {
      yield* this.#streamMessage(schema, input, Infinity, output);
      yield output.text;
    } finally {
      await input.close();
    }
  }

  /** `end`: the position after the message, or Infinity for the outermost one. */
  async *#streamMessage(
    schema: MessageSchema,
    input: SegmentReader,
    end: number,
    output: Output,
  ): AsyncGenerator<string> {
    const object = new StreamedObject(schema, this.#style);
    output.text += '{';
    while (input.position < end) {
      if (output.text.length >= PIECE_CHARS) yield takeText(output);
      if (input.bufferedBytes < PREFIX_BYTES_MAX) await input.fill(PREFIX_BYTES_MAX);
      if (input.bufferedBytes === 0 && end === Infinity) break;
      const tag = input.takeVarint();
      const field = schema.byNumber.get(tag >>> 3);
      const bytes = valueBytes(input, tag & 7);
      if (bytes > PART_BYTES && (field?.message !== undefined || field?.kind === 'bytes')) {
        const valueEnd = input.position + bytes;
        input.takeVarint();
        output.text += object.flush(field.index) + object.before(field);
        yield* field.message === undefined
          ? streamBytes(input, valueEnd, output)
          : this.#streamMessage(field.message(), input, valueEnd, output);
        continue;
      }
      if (input.bufferedBytes < bytes) await input.fill(bytes);
      this.#read(schema, new WireReader(input.take(bytes)), object.slots, tag);
      if (field?.repeated === true) output.text += object.flush(field.index + 1);
    }
    if (input.position > end) throw new WireError(`a field exceeds its ${schema.fullName}`);
    output.text += object.end();
  }

  #message(schema: MessageSchema, reader: WireReader): string {
    const slots: Slots = [];
    while (reader.more()) this.#read(schema, reader, slots);
    return this.#assemble(schema, slots);
  }

  #read(schema: MessageSchema, reader: WireReader, slots: Slots, tag = reader.tag()): void {
    const field = schema.byNumber.get(tag >>> 3);
    const wireType = tag & 7;
    if (field === undefined || !isOfKind(field, wireType)) {
      reader.skip(tag);
    } else if (wireType === 2 && isVarint(field)) {
      const mark = reader.enterPacked();
      while (reader.more()) this.#keep(field, this.#value(field, reader), slots);
      reader.leavePacked(mark);
    } else {
      this.#keep(field, this.#value(field, reader), slots);
    }
  }

  #keep(field: FieldSchema, text: string, slots: Slots): void {
    if (field.repeated) (slots[field.index] ??= []).push(text);
    else slots[field.index] = field.oneof === undefined && text === ZEROS[field.kind] ? undefined : [text];
  }

  #value(field: FieldSchema, reader: WireReader): string {
    switch (field.kind) {
      case 'message': {
        const mark = reader.enter();
        const text = field.message === undefined ? '{}' : this.#message(field.message(), reader);
        reader.leave(mark);
        return text;
      }
      case 'bytes':
        return `"${base64(reader.bytes())}"`;
      case 'string':
        return this.#style.quote(reader.string());
      case 'bool':
        return String(reader.bool());
      case 'uint64':
        return `"${reader.uint64Big()}"`;
      case 'int64':
        return `"${reader.int64Big()}"`;
      case 'uint32':
        return String(reader.uint32());
      case 'enum':
        return nameOf(field, reader.int32());
      default:
        return String(reader.int32());
    }
  }

  /** Concatenation copies nothing, whereas join() would copy a value once for each enclosing message. */
  #assemble(schema: MessageSchema, slots: Slots): string {
    const { separator } = this.#style;
    let text = '{';
    for (const { index, name, repeated } of schema.fields) {
      const values = slots[index];
      if (values === undefined) continue;
      text += `${text.length > 1 ? separator : ''}"${name}":${repeated ? '[' : ''}`;
      for (const [i, value] of values.entries()) text += i > 0 ? separator + value : value;
      if (repeated) text += ']';
    }
    return `${text}}`;
  }
}

/** The names and punctuation of a JSON object whose values are printed as they arrive. */
class StreamedObject {
  /** Short values wait here, because they may come early: a snapshot's `version` precedes its `blob`. */
  readonly slots: Slots = [];
  readonly #fields: readonly FieldSchema[];
  readonly #separator: string;
  #last: FieldSchema | undefined;

  constructor({ fields }: MessageSchema, { separator }: Style) {
    this.#fields = fields;
    this.#separator = separator;
  }

  /** The text of the waiting values of the first `count` fields. */
  flush(count: number): string {
    let text = '';
    for (let index = 0; index < count; index++) {
      for (const value of this.slots[index] ?? []) text += this.before(this.#fields[index] as FieldSchema) + value;
      this.slots[index] = undefined;
    }
    return text;
  }

  /** The text between the previous value and the next one, which belongs to `field`. */
  before(field: FieldSchema): string {
    const last = this.#last;
    if (last === field && field.repeated) return this.#separator;
    this.#last = field;
    const opening = `"${field.name}":${field.repeated ? '[' : ''}`;
    if (last === undefined) return opening;
    if (field.index <= last.index) throw new WireError(`field ${field.name} follows field ${last.name}`);
    return (last.repeated ? ']' : '') + this.#separator + opening;
  }

  end(): string {
    const text = this.flush(this.#fields.length);
    return text + (this.#last?.repeated === true ? ']}' : '}');
  }
}

async function* streamBytes(input: SegmentReader, end: number, output: Output): AsyncGenerator<string> {
  output.text += '"';
  while (input.position < end) {
    if (output.text.length >= PIECE_CHARS) yield takeText(output);
    const bytes = Math.min(PART_BYTES, end - input.position);
    if (input.bufferedBytes < bytes) await input.fill(bytes);
    output.text += base64(input.take(bytes));
  }
  output.text += '"';
}

function takeText(output: Output): string {
  const { text } = output;
  output.text = '';
  return text;
}

/** The encoded length of the value that comes next. etcd's API has no fields of fixed width. */
function valueBytes(input: SegmentReader, wireType: number): number {
  if (wireType === 0) return input.varintBytes();
  if (wireType === 2) return input.varintBytes() + input.peekVarint();
  throw new WireError(`unexpected wire type ${wireType} before byte ${input.position}`);
}

/** The printed zero value of each kind. An enum's zero is recognised by its number and prints as ENUM_ZERO. */
const ENUM_ZERO = '';
const ZEROS: Readonly<Record<string, string>> = {
  bytes: '""',
  string: '""',
  bool: 'false',
  int64: '"0"',
  uint64: '"0"',
  int32: '0',
  uint32: '0',
  enum: ENUM_ZERO,
};

function nameOf({ enumeration, repeated, oneof }: FieldSchema, number: number): string {
  if (number === 0 && !repeated && oneof === undefined) return ENUM_ZERO;
  const name = enumeration?.names.get(number);
  return name === undefined ? String(number) : `"${name}"`;
}

function isVarint({ kind }: FieldSchema): boolean {
  return kind !== 'message' && kind !== 'bytes' && kind !== 'string';
}

function isOfKind(field: FieldSchema, wireType: number): boolean {
  return isVarint(field) ? wireType === 0 || (wireType === 2 && field.repeated) : wireType === 2;
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64');
}
