/** The backup encryption key: a file with at least 32 random bytes. */
import { createHash, hkdfSync } from 'node:crypto';
import { readFileSync } from 'node:fs';

/** In a list of key files, it stands for no encryption. */
export const NO_KEY = 'none';

const BYTES_MIN = 32;

export interface BackupKey {
  readonly bytes: Uint8Array;
  /** Identifies the key without revealing it: 16 hexadecimal digits. */
  readonly id: string;
}

/** Throws an Error with a one-line message. */
export function readBackupKey(path: string): BackupKey {
  return parseBackupKey(path, readFileSync(path));
}

/** `path` is for messages. */
export function parseBackupKey(path: string, content: Buffer): BackupKey {
  if (content.length < BYTES_MIN) {
    throw new Error(`the key in ${path} has ${content.length} bytes: at least ${BYTES_MIN} are needed`);
  }
  // Ignore trailing line ends: an editor may add one, and a copy may lose it.
  const bytes = Buffer.from(content.toString('latin1').replace(/[\r\n]+$/, ''), 'latin1');
  const id = hkdfSync('sha256', bytes, '', 'quorate backup key id', 32);
  return { bytes, id: createHash('sha256').update(new Uint8Array(id)).digest('hex').slice(0, 16) };
}

/**
 * Parses a key for new backups. Rejects a file of nothing but line ends, which yields an empty key. readBackupKey accepts
 * such a file only so that existing backups stay readable.
 * `path` is for messages.
 */
export function parseEncryptionKey(path: string, content: Buffer): BackupKey {
  const key = parseBackupKey(path, content);
  if (key.bytes.length > 0) return key;
  throw new Error(`the key in ${path} is empty apart from line ends: create one with \`head -c 32 /dev/urandom\``);
}

export function keyId(key: BackupKey | undefined): string {
  return key?.id ?? 'plain';
}
