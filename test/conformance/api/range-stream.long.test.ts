import { expect, it } from 'vitest';
import type { KeyValue, RangeRequest, RangeResponse } from '../../support/api-messages.ts';
import { expectError, expectStatus, Status } from '../../support/expect-error.ts';
import { describeTargets } from '../../support/target.ts';
import { plainKv, under } from '../../support/values.ts';

/** RangeStream was added in etcd 3.7. Older targets must return Unimplemented. */
describeTargets('range stream', (target) => {
  const hasRangeStream = (): boolean => target().atLeast('3.7');

  it('is unimplemented before 3.7', async (context) => {
    if (hasRangeStream()) context.skip('the target has RangeStream');
    await expectStatus(
      target().client.rangeStream({ key: 'x' }).drain(),
      Status.Unimplemented,
      'unknown method RangeStream for service etcdserverpb.KV',
    );
  });

  /** The stream's messages joined as protobuf merges them: repeated fields concatenated, the last scalar wins. */
  async function merged(request: RangeRequest): Promise<{ messages: number; response: Partial<RangeResponse> }> {
    const messages = await target().client.rangeStream(request).drain();
    const kvs: KeyValue[] = [];
    for (const [i, { range_response: part }] of messages.entries()) {
      kvs.push(...part.kvs);
      expect(part.header !== undefined).toBe(i === messages.length - 1);
      if (i < messages.length - 1) expect(part).toMatchObject({ more: false, count: 0n });
    }
    const last = messages.at(-1)?.range_response;
    return { messages: messages.length, response: { ...last, kvs } };
  }

  it('returns the same result as Range, split into several messages', async (context) => {
    if (!hasRangeStream()) target().requires(context, '3.7', 'RangeStream');
    const { client } = target();
    const prefix = target().prefix();
    const value = 'x'.repeat(20_000);
    for (let i = 0; i < 100; i++) await client.put({ key: `${prefix}${String(i).padStart(3, '0')}`, value });
    for (const options of [{}, { limit: 25 }, { keys_only: true }, { serializable: true }, { count_only: true }]) {
      const request = { ...under(prefix), ...options };
      const { response } = await merged(request);
      expect(response).toEqual(await client.range(request));
    }
    expect((await merged(under(prefix))).messages).toBeGreaterThan(1);
    expect((await merged({ ...under(prefix), count_only: true })).messages).toBe(1);
  });

  it('streams thousands of keys at one revision despite concurrent writes', async (context) => {
    if (!hasRangeStream()) target().requires(context, '3.7', 'RangeStream');
    const { client } = target();
    const prefix = target().prefix();
    const putHundred = (from: number, value: string): Promise<unknown> => {
      const keys = Array.from({ length: 100 }, (_, i) => `${prefix}${String(from + i).padStart(5, '0')}`);
      return client.txn({ success: keys.map((key) => ({ request_put: { key, value } })) });
    };
    for (let from = 0; from < 6000; from += 100) await putHundred(from, `${from}`.padEnd(900, '.'));
    const whole = await client.range(under(prefix));
    for (const options of [{}, { limit: 5900 }, { revision: whole.header.revision }]) {
      const expected = await client.range({ ...under(prefix), ...options });
      const stream = client.rangeStream({ ...under(prefix), ...options });
      const first = await stream.next();
      await putHundred(5800, 'later');
      const messages = [first, ...(await stream.drain())];
      expect(messages.flatMap(({ range_response: part }) => part.kvs)).toEqual(expected.kvs);
    }
  });

  it('sorts like Range when sort_target is set without sort_order', async (context) => {
    target().requires(context, '3.7', 'RangeStream');
    const { client } = target();
    const prefix = target().prefix();
    // etcd sorts each chunk and resumes after its last key, so it repeats keys, omits others and miscounts.
    const isWhole = target().kind === 'quorate';
    const keys = isWhole ? 300 : 9;
    for (let i = 0; i < keys; i++) {
      const key = `${prefix}${String((i * 7) % keys).padStart(3, '0')}`;
      await client.put({ key, value: `${(i * 13) % keys}`.padEnd(isWhole ? 12_000 : 3, '.') });
      if (i % 3 === 0) await client.put({ key, value: `${i}` });
    }
    for (const sort_target of ['KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE'] as const) {
      for (const options of [{}, { keys_only: true }, { count_only: true }, ...(isWhole ? [{ limit: 5 }] : [])]) {
        const request = { ...under(prefix), sort_target, ...options };
        const { response, messages } = await merged(request);
        expect(response).toEqual(await client.range(request));
        if (isWhole && Object.keys(options).length === 0) expect(messages).toBeGreaterThan(1);
      }
    }
  });

  it('fails with Compacted when its revision is compacted mid-stream', async (context) => {
    target().requires(context, '3.7', 'RangeStream');
    const { client } = target();
    const prefix = target().prefix();
    const value = 'x'.repeat(500_000);
    for (let i = 0; i < 120; i++) await client.put({ key: `${prefix}${String(i).padStart(3, '0')}`, value });
    const stream = client.rangeStream(under(prefix));
    await stream.next();
    // More data than the server and the connection buffer while the client is paused.
    stream.pause();
    const { header } = await client.put({ key: `${prefix}later`, value: '' });
    await client.compact({ revision: header.revision });
    stream.resume();
    await expectError(stream.drain(), 'Compacted');
  });

  it('returns the value at a requested past revision, with the current revision in its header', async (context) => {
    if (!hasRangeStream()) target().requires(context, '3.7', 'RangeStream');
    const { client } = target();
    const key = target().prefix();
    const first = (await client.put({ key, value: '1' })).header.revision;
    const second = (await client.put({ key, value: '2' })).header.revision;
    const { response } = await merged({ key, revision: first });
    expect(response.header?.revision).toBe(second);
    expect(response.kvs?.map(plainKv)).toMatchObject([{ value: '1' }]);
  });

  it('returns one message for an empty range', async (context) => {
    if (!hasRangeStream()) target().requires(context, '3.7', 'RangeStream');
    const { messages, response } = await merged(under(target().prefix()));
    expect(messages).toBe(1);
    expect(response).toMatchObject({ kvs: [], count: 0n, more: false });
  });

  it('refuses custom sort orders, revision filters and invalid requests', async (context) => {
    if (!hasRangeStream()) target().requires(context, '3.7', 'RangeStream');
    const { client } = target();
    const drain = (request: RangeRequest): Promise<unknown> => client.rangeStream({ key: 'x', ...request }).drain();
    const order = 'RangeStream does not support custom sort orders';
    await expectStatus(drain({ sort_order: 'DESCEND' }), Status.Unimplemented, order);
    await expectStatus(drain({ sort_order: 'ASCEND', sort_target: 'MOD' }), Status.Unimplemented, order);
    const filters = 'RangeStream does not support revision filters';
    await expectStatus(drain({ min_mod_revision: 1 }), Status.Unimplemented, filters);
    await expectStatus(drain({ max_create_revision: 1 }), Status.Unimplemented, filters);
    await expectError(drain({ key: '' }), 'EmptyKey');
    await expectError(drain({ sort_order: 7 }), 'InvalidSortOption');
    await expectError(drain({ revision: 2n ** 40n }), 'FutureRev');
  });
});
