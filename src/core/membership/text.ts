import { must } from '../base/assert.ts';
import { utf8Decode } from '../base/utf8.ts';

/** Decodes text that the cluster stored itself. Invalid UTF-8 means that the database is corrupt. */
export function decodeText(bytes: Uint8Array): string {
  return must(utf8Decode(bytes), 'text in the database is not UTF-8');
}
