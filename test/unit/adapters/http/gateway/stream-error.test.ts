/** The last line of a failed stream. Some clients read its gRPC code, and others its HTTP code. */
import { expect, test } from 'vitest';
import { errorLine } from '#adapters/http/gateway/response-body.ts';

test.each([
  [14, 503],
  [16, 401],
])('a stream that ends with the gRPC code %i carries the http_code %i', (code, httpCode) => {
  expect(JSON.parse(errorLine({ code, message: 'why' }))).toEqual({
    error: { code, http_code: httpCode, message: 'why' },
  });
});
