/**
 * Log lines that operators, etcd's own tests and other tools rely on must be the same for etcd and quorate. Also checks
 * how the process appears from outside.
 */
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { withBundleForFile } from '../../support/bundle-for-file.ts';
import { etcdctl } from '../../support/etcdctl.ts';
import { ETCD, lacks, LINUX } from '../../support/needs.ts';
import { etcdIsAtLeast } from '../../support/real-etcd.ts';
import type { ServerKind } from '../../support/server-process.ts';
import { targetKinds } from '../../support/target.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { type ClusterMember, TestCluster } from '../../support/test-cluster.ts';

const WITHIN = { timeout: 30_000 };
const dir = tempDir('log-lines-', afterAll);

withBundleForFile();

describe.each(targetKinds())('a member that runs %s', (kind: ServerKind) => {
  // etcdctl is needed to add the second member.
  test.skipIf(lacks(ETCD, LINUX))(
    "logs etcd's messages for startup, slow requests, snapshots and hash checks, and has its own name in /proc/PID/comm",
    { timeout: 120_000 },
    async () => {
      const file = join(dir, `${kind}.log`);
      const isCurrent = kind === 'quorate' || etcdIsAtLeast('3.6');
      await using cluster = await TestCluster.start(
        [kind],
        [
          '--snapshot-count=10',
          '--experimental-snapshot-catchup-entries=5',
          '--experimental-bootstrap-defrag-threshold-megabytes=100',
          '--experimental-compact-hash-check-enabled',
          '--experimental-compact-hash-check-time=1s',
          // Makes every request count as slow. etcd 3.5 has no flag for that.
          ...(isCurrent ? ['--warning-unary-request-duration=1ns'] : []),
          `--log-outputs=stderr,${file}`,
        ],
      );
      const [member] = cluster.members as [ClusterMember];
      const { server, client } = member;
      // The last log line with this message, as an object.
      const line = (message: string): Record<string, unknown> | undefined => {
        const found = server
          .logTail(10_000)
          .split('\n')
          .filter((text) => text.includes(`"msg":"${message}"`));
        return found.length === 0 ? undefined : (JSON.parse(found.at(-1) ?? '') as Record<string, unknown>);
      };
      const start = line('starting an etcd server');
      expect(start).toMatchObject({ level: 'info', 'snapshot-count': 10, 'snapshot-catchup-entries': 5 });
      if (isCurrent) expect(start?.['v2-deprecation']).toBe('write-only');
      expect(line('Skipping defragmentation')).toMatchObject({ level: 'info' });

      for (let i = 0; i < 40; i++) await client.put({ key: `k${i % 3}`, value: 'x' });
      if (isCurrent) {
        await expect
          .poll(() => line('request stats'), WITHIN)
          .toMatchObject({
            level: 'warn',
            'response type': '/etcdserverpb.KV/Put',
            'request content': expect.stringMatching(/^key:"k\d" value_size:1 ?$/) as string,
          });
      }
      const saved = isCurrent ? 'saved snapshot to disk' : 'saved snapshot';
      await expect.poll(() => line(saved), WITHIN).toMatchObject({ level: 'info' });

      const peerUrl = await cluster.newPeerUrl();
      const added = await etcdctl(server.endpoint, ['member', 'add', 'm2', `--peer-urls=${peerUrl}`]);
      expect(added).toMatchObject({ code: 0 });
      await cluster.join(kind, peerUrl);
      await expect.poll(() => line('sent database snapshot'), WITHIN).toMatchObject({ level: 'info' });

      const { header } = await client.put({ key: 'last', value: 'x' });
      await client.compact({ revision: header.revision, physical: true });
      await expect
        .poll(() => line('finished compaction hash check'), WITHIN)
        .toMatchObject({ level: 'info', 'number-of-hashes-checked': 1 });

      expect(readFileSync(`/proc/${server.pid}/comm`, 'utf8').trim()).toBe(kind);
      expect(statSync(file).mode & 0o777).toBe(0o666 & ~process.umask());
    },
  );
});
