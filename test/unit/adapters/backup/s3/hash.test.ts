import { createHash, createHmac, randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { SlicedSha256 } from '#adapters/backup/s3/hash.ts';

test("SlicedSha256 matches Node's SHA-256 and HMAC", async () => {
  const bytes = randomBytes(1_500_000);
  const plain = new SlicedSha256();
  plain.update('text');
  plain.update(bytes.subarray(4));
  expect(Buffer.from(await plain.digest())).toEqual(
    createHash('sha256').update('text').update(bytes.subarray(4)).digest(),
  );
  const signed = new SlicedSha256(bytes.subarray(0, 9));
  signed.update(bytes);
  expect(Buffer.from(await signed.digest())).toEqual(createHmac('sha256', bytes.subarray(0, 9)).update(bytes).digest());
});
