import { afterAll, beforeAll } from 'vitest';
import { openObjectStore } from '#adapters/backup/open-store.ts';
import { newS3Url, startS3, type S3Server } from '../../support/s3-server.ts';
import { objectStoreSuite } from './object-store-suite.ts';

let server: S3Server;
beforeAll(async () => {
  server = await startS3();
});
afterAll(() => server.stop());

objectStoreSuite('S3 bucket', () => {
  const url = newS3Url(server.port);
  // The bucket is removed together with the server.
  return Promise.resolve({ open: () => openObjectStore(url), remove: () => Promise.resolve() });
});
