/** Compares the bytes of etcd's Raft streams with quorate's encoding of the same messages. */
import { expect } from 'vitest';
import { MessageType, decodeEntry, decodeMessage, encodeEntry, encodeMessage } from '#core/gen/raftpb.ts';
import { FrameBuffer } from '#adapters/peer/codec/frame-buffer.ts';
import { MessageDecoder, MessageEncoder } from '#adapters/peer/codec/message-codec.ts';
import { etcdBinDir, etcdIsAtLeast } from '../../support/real-etcd.ts';
import { MsgAppDecoder, MsgAppEncoder } from '#adapters/peer/codec/msgapp-codec.ts';

/** The only difference: etcd 3.6 and quorate always write Message.vote, which etcd 3.5 lacks. */
const noVote = (): Buffer => (!etcdIsAtLeast('3.6') ? Buffer.of(0x68, 0x00) : Buffer.alloc(0));

/** Since 3.7 etcd omits zero fields, so only the decoded messages can be compared. */
const LEAVES_OUT_ZEROS = etcdBinDir() !== undefined && etcdIsAtLeast('3.7');
if (LEAVES_OUT_ZEROS) console.info('skipped: byte-level comparison of streams: since 3.7 etcd omits zero fields');

/** One frame of a msgapp stream, from a naive reference parser. */
interface Frame {
  readonly type: number;
  /** Entries, or one message. */
  readonly parts: readonly Buffer[];
  readonly commit: bigint | undefined;
}

/** Returns the number of frames, excluding heartbeats. */
export function expectMsgAppStream(bytes: Buffer, from: bigint, to: bigint): number {
  const theirs = splitMsgApp(bytes).filter(({ type }) => type !== 0);
  const encoder = new MsgAppEncoder();
  const out = new FrameBuffer(bytes.length);
  for (const message of new MsgAppDecoder(from, to).decode(bytes)) encoder.encode(message, out);
  const ours = splitMsgApp(Buffer.from(out.finish()));
  expect(ours.length).toBe(theirs.length);
  expect(new Set(ours.map(({ type }) => type))).toEqual(new Set([1, 2]));
  for (const [i, frame] of ours.entries()) {
    const { type, parts, commit } = theirs[i] as Frame;
    expect(frame.type).toBe(type);
    expect(frame.commit).toBe(commit);
    if (LEAVES_OUT_ZEROS) {
      const decode = type === 1 ? decodeEntry : decodeMessage;
      expect(frame.parts.map((part) => decode(part))).toEqual(parts.map((part) => decode(part)));
      continue;
    }
    if (type === 1) expect(frame.parts.map(hex)).toEqual(parts.map(hex));
    else expect(frame.parts.map(hex)).toEqual(parts.map((part) => hex(Buffer.concat([part, noVote()]))));
    for (const part of type === 1 ? parts : []) expect(hex(encodeEntry(decodeEntry(part)))).toBe(hex(part));
  }
  return ours.length;
}

/** Returns the number of messages, excluding link heartbeats. */
export function expectMessageStream(bytes: Buffer): number {
  const theirs = splitMessages(bytes);
  const encoder = new MessageEncoder();
  const linkHeartbeat = new FrameBuffer(0);
  encoder.encodeHeartbeat(linkHeartbeat);
  let count = 0;
  for (const part of theirs) {
    const message = decodeMessage(part);
    if (LEAVES_OUT_ZEROS) expect(decodeMessage(encodeMessage(message))).toEqual(message);
    else expect(hex(encodeMessage(message))).toBe(hex(Buffer.concat([part, noVote()])));
    const isLinkHeartbeat = message.type === MessageType.MsgHeartbeat && message.to === 0n;
    if (!isLinkHeartbeat) count++;
  }
  expect(new MessageDecoder().decode(bytes).length).toBe(count);
  return count;
}

function splitMsgApp(bytes: Buffer): Frame[] {
  const frames: Frame[] = [];
  let at = 0;
  const number = (): bigint => bytes.readBigUInt64BE((at += 8) - 8);
  const sized = (): Buffer => {
    const size = Number(number());
    return bytes.subarray(at, (at += size));
  };
  while (at < bytes.length) {
    const type = bytes[at++] as number;
    const parts: Buffer[] = [];
    if (type === 2) parts.push(sized());
    if (type === 1) for (let left = number(); left > 0n; left--) parts.push(sized());
    frames.push({ type, parts, commit: type === 1 ? number() : undefined });
  }
  return frames;
}

function splitMessages(bytes: Buffer): Buffer[] {
  const parts: Buffer[] = [];
  for (let at = 0; at < bytes.length;) {
    const end = at + 8 + Number(bytes.readBigUInt64BE(at));
    parts.push(bytes.subarray(at + 8, end));
    at = end;
  }
  return parts;
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex');
}
