/** Finds the store that a URL names. */
import type { ObjectStore, OpenStore } from './object-store.ts';
import { redactUrl } from '#core/base/redact-url.ts';

/** Each store's module is loaded on first use. */
const KINDS: Readonly<Record<string, (url: URL) => Promise<OpenStore>>> = {
  'file:': async (url) => {
    const { openFolderStore } = await import('./folder-store.ts');
    return () => openFolderStore(url);
  },
  's3:': async (url) => (await import('./s3/store.ts')).s3StoreOpener(url),
};

/**
 * Returns the function that opens the store, without accessing the destination yet. Loading the store's module may
 * block this thread for about 100 ms. Rejects for an invalid URL.
 */
export async function storeOpener(text: string): Promise<OpenStore> {
  // Checked on the text: with a `/` in the secret, a parser takes the key ID for the bucket and the secret for the prefix.
  if (/^s3:\/\/[^/?#]*(?::.*)?@/is.test(text)) {
    throw new Error(
      `${redactUrl(text)}: the URL must not contain credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY instead`,
    );
  }
  const url = URL.parse(text);
  const kind = url === null ? undefined : KINDS[url.protocol];
  if (url === null || kind === undefined) {
    const known = Object.keys(KINDS).map((name) => `${name}//`);
    throw new Error(`${JSON.stringify(redactUrl(text))} is not a backup URL: it must begin with ${known.join(' or ')}`);
  }
  return kind(url);
}

export async function openObjectStore(text: string): Promise<ObjectStore> {
  const open = await storeOpener(text);
  return open();
}
