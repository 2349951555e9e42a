/** Prints a gateway call's responses as its client reads them, so that a long one needs only a window of memory. */
import { goJson, type BodyPart } from '../http-message.ts';
import type { GatewayCall } from './gateway-call.ts';
import type { ResponseMessage } from './ports.ts';
import { ResponsePrinter } from './response-printer.ts';
import type { MessageSchema } from './schema.ts';
import { httpStatusOf, StatusError, type Status } from './status.ts';

/** Messages up to this size are printed at once. */
const SHORT_BYTES_MAX = 48 * 1024;
/** What printing a longer one holds: a piece as text and as bytes, and the one before it in the socket. */
const WINDOW_BYTES = 64 * 1024;

/** Prints a space after each comma, as some etcd builds do. Go's protojson does not guarantee its whitespace. */
const unaryPrinter = new ResponsePrinter({ separator: ', ', quote: (text) => JSON.stringify(text) });
/** etcd re-encodes stream results with Go's JSON encoder, which removes spaces and escapes HTML characters. */
const streamPrinter = new ResponsePrinter({ separator: ',', quote: goJson });

/** `first` is the response, or its first chunk. A streamed body throws unless the call ends with OK. */
export function unaryBody(
  schema: MessageSchema,
  call: GatewayCall,
  first: ResponseMessage,
): string | AsyncIterable<string> {
  const isShort = !call.isChunked && first.length <= SHORT_BYTES_MAX;
  return isShort ? unaryPrinter.print(schema, joined(first)) : longBody(schema, call, first);
}

/** Yields one line per message, and a final line if the call ends with an error. */
export async function* streamBody(
  schema: MessageSchema,
  call: GatewayCall,
  first: ResponseMessage,
): AsyncGenerator<BodyPart> {
  try {
    for (let message: ResponseMessage | undefined = first; message !== undefined; message = await call.next()) {
      yield message.length <= SHORT_BYTES_MAX
        ? `{"result":${streamPrinter.print(schema, joined(message))}}\n`
        : await longLine(schema, call, message);
      for (const segment of message.segments.splice(0)) call.release(segment);
      call.memory.bufferBytes = 0;
    }
    const { status } = call;
    if (status !== undefined && status.code !== 0) yield errorLine(status);
  } finally {
    call.close();
  }
}

/** etcd has dropped `http_code`, without which lua-resty-etcd aborts and leaves its watch open. */
export function errorLine({ code, message }: Status): string {
  return `{"error":{"code":${code},"http_code":${httpStatusOf(code)},"message":${goJson(message)}}}\n`;
}

async function* longBody(schema: MessageSchema, call: GatewayCall, first: ResponseMessage): AsyncGenerator<string> {
  async function* segments(): AsyncGenerator<Uint8Array> {
    for (let chunk: ResponseMessage | undefined = first; chunk !== undefined; chunk = await call.next()) {
      yield* takeSegments(call, chunk);
    }
    const { status } = call;
    if (status !== undefined && status.code !== 0) throw new StatusError(status.code, status.message);
  }
  try {
    call.memory.bufferBytes = WINDOW_BYTES;
    yield* inSlices(call, unaryPrinter.printChunks(schema, segments()));
  } finally {
    call.close();
  }
}

/** A line must state its length first, so it is printed twice. Keeping its text would cost each watcher a copy. */
async function longLine(schema: MessageSchema, call: GatewayCall, message: ResponseMessage): Promise<BodyPart> {
  async function* line(segments: Iterable<Uint8Array>): AsyncGenerator<string> {
    yield '{"result":';
    yield* inSlices(call, streamPrinter.printChunks(schema, segments));
    yield '}\n';
  }
  const { memory } = call;
  memory.bufferBytes = WINDOW_BYTES;
  memory.isWaiting = true;
  let byteLength = 0;
  for await (const text of line(message.segments)) byteLength += Buffer.byteLength(text);
  memory.isWaiting = false;
  return { byteLength, texts: line(takeSegments(call, message)) };
}

/** Empties the message, and releases each segment once it is printed. */
function* takeSegments(call: GatewayCall, { segments }: ResponseMessage): Generator<Uint8Array> {
  segments.reverse();
  for (let segment = segments.pop(); segment !== undefined; segment = segments.pop()) {
    yield segment;
    call.release(segment);
  }
}

async function* inSlices({ memory, slices }: GatewayCall, texts: AsyncIterable<string>): AsyncGenerator<string> {
  for await (const text of texts) {
    yield text;
    if (!slices.isSpent()) continue;
    const { isWaiting } = memory;
    memory.isWaiting = true;
    await slices.next();
    memory.isWaiting = isWaiting;
  }
}

function joined({ segments }: ResponseMessage): Uint8Array {
  return segments.length === 1 ? (segments[0] as Uint8Array) : Buffer.concat(segments);
}
