/** The kubeadm image has etcdutl beside quorate's data directory. Its commands must fail on that directory, and leave it intact. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { contentsOf } from '../../support/directory-contents.ts';
import { etcdctl } from '../../support/etcdctl.ts';
import { ETCD, lacks } from '../../support/needs.ts';
import { startQuorate } from '../../support/quorate-process.ts';
import { RawClient } from '../../support/raw-client.ts';
import { tempDir } from '../../support/temp-dir.ts';

describe.skipIf(lacks(ETCD))("etcdutl on a stopped member's data directory", () => {
  const dir = tempDir('etcdutl-', afterAll);
  let dataDir = '';

  beforeAll(async () => {
    dataDir = join(dir, 'data');
    const server = await startQuorate({ dataDir });
    const client = new RawClient(server.endpoint);
    await client.put({ key: 'key', value: 'value' });
    client.close();
    server.signal('SIGTERM');
    await server.exited();
  });

  test.for([
    'defrag --data-dir data',
    'snapshot status data/member/snap/db',
    'snapshot restore data/member/snap/db --skip-hash-check --data-dir data-restored',
    'hashkv data/member/snap/db',
    'migrate --data-dir data --target-version 3.6 --force',
  ])('%s fails and changes nothing', async (command, { skip }) => {
    const before = contentsOf(dataDir);
    const args = command.split(' ').map((word) => word.replace(/^data/, dataDir));
    const { code, stderr } = await etcdctl('', args, { tool: 'etcdutl' });
    skip(stderr.includes('unknown command'), 'needs etcdutl 3.6 or newer');
    expect(code).toBeGreaterThan(0);
    expect(stderr).toMatch(/version mismatch|failed to open database/);
    expect(contentsOf(dataDir)).toEqual(before);
  });
});
