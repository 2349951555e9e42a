import { expect, it } from 'vitest';
import { errorOf, expectError } from '../../support/expect-error.ts';
import { RpcError } from '../../support/raw-client.ts';
import { describeTargets } from '../../support/target.ts';
import { under } from '../../support/values.ts';

const QUOTA = 1_000_000;

describeTargets(
  'quota',
  (target) => {
    it('Status reports the quota as dbSizeQuota', async (context) => {
      target().requires(context, '3.6', 'dbSizeQuota');
      expect((await target().client.status()).dbSizeQuota).toBe(BigInt(QUOTA));
    });

    it('raises NOSPACE when exceeded, and writes resume after compaction, defragmentation and disarming', async () => {
      const { client, memberId: memberID } = target();
      const prefix = target().prefix();
      const value = 'x'.repeat(20_000);
      let written = 0;
      let refusal: unknown;
      while (refusal === undefined && written < 200) {
        await client.put({ key: `${prefix}${written % 10}`, value }).then(
          () => written++,
          (error: unknown) => {
            refusal = error;
          },
        );
      }
      expect(refusal).toBeInstanceOf(RpcError);
      expect({ code: (refusal as RpcError).code, message: (refusal as RpcError).message }).toEqual(errorOf('NoSpace'));
      expect(written).toBeGreaterThan(10);
      expect((await client.alarm({})).alarms).toEqual([{ memberID, alarm: 'NOSPACE' }]);
      await expectError(client.put({ key: `${prefix}small` }), 'NoSpace');
      await expectError(client.leaseGrant({ TTL: 10 }), 'NoSpace');
      // NoSpace takes precedence over every other error.
      await expectError(client.put({ key: '', value }), 'NoSpace');
      await expectError(client.txn({ success: [{ request_put: { key: '', value } }] }), 'NoSpace');
      await expectError(client.range({ key: '' }), 'EmptyKey');

      await client.deleteRange(under(prefix));
      const { revision } = (await client.range({ key: prefix })).header;
      await client.compact({ revision, physical: true });
      await client.defragment();
      expect((await client.status()).dbSize).toBeLessThan(BigInt(QUOTA));
      await expectError(client.put({ key: prefix }), 'NoSpace');
      await client.alarm({ action: 'DEACTIVATE', memberID, alarm: 'NOSPACE' });
      await client.put({ key: prefix, value: 'room' });
      expect((await client.range({ key: prefix })).count).toBe(1n);
    });
  },
  { flags: [`--quota-backend-bytes=${QUOTA}`] },
);

const SMALL_QUOTA = 53_248;
/**
 * etcd updates its size at each commit, every 100 ms. Without a pause, a fast machine fits hundreds of puts in between.
 */
const PAUSE_MS = 5;

describeTargets(
  'a quota of only a few database pages',
  (target) => {
    it('allows writes again after compaction, defragmentation and disarming the alarm', async () => {
      const { client, memberId: memberID } = target();
      const value = 'x'.repeat(2000);
      let written = 0;
      while (written < 100 && (await client.put({ key: `k${written % 3}`, value }).catch(() => undefined))) {
        written++;
        await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
      }
      expect(written).toBeGreaterThan(3);
      expect(written).toBeLessThan(100);
      const { revision } = (await client.range({ key: 'k' })).header;
      await client.compact({ revision, physical: true });
      await client.defragment();
      await client.alarm({ action: 'DEACTIVATE', memberID, alarm: 'NOSPACE' });
      for (const key of ['a', 'b']) await client.put({ key, value: 'room' });
      expect((await client.alarm({})).alarms).toEqual([]);
    });
  },
  { flags: [`--quota-backend-bytes=${SMALL_QUOTA}`] },
);
