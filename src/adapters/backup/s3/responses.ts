/**
 * Checks that a successful response is the one that S3 documents for its request.
 *
 * A gateway may send status 200 with a maintenance page or with no body, and Amazon warns that status 200 may carry an error or invalid
 * XML. The SDK returns such a response with every field undefined, which would read as an empty bucket, or as a completed upload.
 */

interface ObjectHeaders {
  readonly ETag?: string | undefined;
  readonly ContentType?: string | undefined;
  readonly ContentLength?: number | undefined;
}

/** Passes on a response that has `field`, and rejects any other. */
export async function having<T>(field: keyof T & string, pending: Promise<T>): Promise<T> {
  const response = await pending;
  if (response[field] === undefined) throw unexpected(`has no ${field}`);
  return response;
}

/** For GET and HEAD. A static web page has an ETag too, and a proxy may drop an object's. The reader verifies the content. */
export async function ofObject<T extends ObjectHeaders>(pending: Promise<T>): Promise<T> {
  const response = await pending;
  const isPage = response.ContentType?.startsWith('text/html') === true;
  if (!isPage && (response.ETag !== undefined || (response.ContentLength ?? 0) > 0)) return response;
  // An unread body would hold its connection.
  (response as { Body?: { destroy(): unknown } }).Body?.destroy();
  throw unexpected(isPage ? 'is a web page' : 'has neither content nor an ETag');
}

export function unexpected(problem: string): Error {
  return new Error(`the response reports success, but ${problem}: check the endpoint, and any proxy in front of it`);
}
