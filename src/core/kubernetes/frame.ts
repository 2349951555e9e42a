/**
 * The frame of kube-apiserver's storage compression (Kubernetes 1.38). It holds FRAME_MAGIC, an algorithm byte, the
 * CRC-32C of all other bytes (little endian), and a body. The body is either the object, or its length as a varint and
 * its raw DEFLATE stream.
 */
import { inflateRawSync } from 'node:zlib';
import { getUint32LE, toBinaryString } from '../base/bytes.ts';
import { crc32c } from '../base/crc32c.ts';
import { WireReader } from '../base/wire.ts';

const FRAME_MAGIC = '\0k8s';
const ALGORITHM_AT = 4;
const CHECKSUM_AT = 5;
const BODY_AT = 9;
const STORED = 0;
const DEFLATE = 1;

/** Several times the largest request that kube-apiserver accepts. */
const INFLATED_BYTES_MAX = 16 * 1024 ** 2;
/** What DEFLATE adds to that many bytes if they cannot be compressed. */
const OVERHEAD_BYTES_MAX = 8 * 1024;

export function isFramed(value: Uint8Array): boolean {
  return value[0] === 0 && toBinaryString(value.subarray(0, ALGORITHM_AT)) === FRAME_MAGIC;
}

/**
 * Returns the object in a frame. Returns `value` itself if it has no frame, or one that is malformed, has an unknown
 * algorithm, or would inflate to more than `bytesMax`.
 */
export function unframed(value: Uint8Array, bytesMax = INFLATED_BYTES_MAX): Uint8Array {
  if (!isFramed(value) || value.length <= BODY_AT) return value;
  const body = value.subarray(BODY_AT);
  if (crc32c(crc32c(0, value.subarray(0, CHECKSUM_AT)), body) !== getUint32LE(value, CHECKSUM_AT)) return value;
  const algorithm = value[ALGORITHM_AT];
  const object = algorithm === STORED ? body : algorithm === DEFLATE ? inflated(body, bytesMax) : undefined;
  return object === undefined || isFramed(object) ? value : object;
}

function inflated(body: Uint8Array, bytesMax: number): Uint8Array | undefined {
  try {
    const sizeBytes = new WireReader(body).uint64();
    const stream = body.subarray(body.findIndex((byte) => byte < 0x80) + 1);
    // The declared size bounds the memory. The time also depends on the stream, which may consist of empty blocks.
    if (sizeBytes > bytesMax || stream.length > sizeBytes + OVERHEAD_BYTES_MAX) return undefined;
    const object = inflateRawSync(stream, { maxOutputLength: Math.max(sizeBytes, 1) });
    return object.length === sizeBytes ? object : undefined;
  } catch {
    return undefined;
  }
}
