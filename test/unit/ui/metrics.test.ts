import { describe, expect, test } from 'vitest';
import type { MetricName } from '#core/base/metric-names.ts';
import { buckets, parseMetrics, total } from '#core/base/metrics-text.ts';
import { increase, quantile, rate } from '../../../src/ui/readings.ts';

describe('the Prometheus text format', () => {
  test('is parsed with escaped labels, exponents, infinities and timestamps', () => {
    const metrics = parseMetrics(
      [
        '# HELP a_total An example.',
        '# TYPE a_total counter',
        'a_total 3',
        'b{x="1",y="a\\"b\\\\c\\nd"} 1.5e+06',
        'b{x="2",y=""} +Inf 1700000000000',
        'c{le="+Inf"} NaN',
        '',
        'not a metric',
        'd{x="}"} -7',
      ].join('\n'),
    );
    expect(metrics.get('a_total')).toEqual([{ labels: {}, value: 3 }]);
    expect(metrics.get('b')).toEqual([
      { labels: { x: '1', y: 'a"b\\c\nd' }, value: 1_500_000 },
      { labels: { x: '2', y: '' }, value: Infinity },
    ]);
    expect(metrics.get('c')?.[0]?.value).toBeNaN();
    expect(metrics.get('d')).toEqual([{ labels: { x: '}' }, value: -7 }]);
    expect([...metrics.keys()]).toEqual(['a_total', 'b', 'c', 'd']);
  });

  test('yields totals over the samples that match a filter', () => {
    const metrics = parseMetrics('a{m="Put"} 2\na{m="Range"} 3\na{m="Put"} 5');
    expect(total(metrics, 'a' as MetricName)).toBe(10);
    expect(total(metrics, 'a' as MetricName, ({ m }) => m === 'Put')).toBe(7);
    expect(total(metrics, 'a' as MetricName, ({ m }) => m === 'Txn')).toBeUndefined();
    expect(total(metrics, 'b' as MetricName)).toBeUndefined();
  });

  test('yields histogram buckets summed over label sets', () => {
    const metrics = parseMetrics(
      ['h_bucket{t="a",le="0.1"} 1', 'h_bucket{t="a",le="+Inf"} 4', 'h_bucket{t="b",le="0.1"} 2', 'h_count 7'].join(
        '\n',
      ),
    );
    expect([...buckets(metrics, 'h' as MetricName)]).toEqual([
      [0.1, 3],
      [Infinity, 4],
    ]);
    expect([...buckets(metrics, 'h' as MetricName, ({ t }) => t === 'b')]).toEqual([[0.1, 2]]);
  });
});

describe('rates', () => {
  test('are per second', () => {
    expect(rate(10, 30, 2)).toBe(10);
    expect(rate(10, 10, 2)).toBe(0);
  });

  test('handle a counter reset', () => {
    expect(rate(1000, 8, 2)).toBe(4);
  });

  test('are unknown without two readings', () => {
    expect(rate(undefined, 30, 2)).toBeUndefined();
    expect(rate(10, undefined, 2)).toBeUndefined();
    expect(rate(10, 30, 0)).toBeUndefined();
  });
});

describe('quantiles', () => {
  const histogram = (rows: [number, number][]): Map<number, number> => new Map(rows);

  test('interpolate linearly within a bucket', () => {
    const counted = histogram([
      [0.1, 10],
      [0.2, 30],
      [Infinity, 30],
    ]);
    expect(quantile(0.5, counted)).toBeCloseTo(0.125);
    expect(quantile(1, counted)).toBeCloseTo(0.2);
    // The first bucket begins at zero.
    expect(quantile(0.1, counted)).toBeCloseTo(0.03);
  });

  test('in the +Inf bucket are the last finite bound', () => {
    const counted = histogram([
      [0.1, 1],
      [0.2, 1],
      [Infinity, 10],
    ]);
    expect(quantile(0.99, counted)).toBe(0.2);
  });

  test('skip empty buckets, in whatever order they come', () => {
    const counted = histogram([
      [Infinity, 4],
      [0.4, 4],
      [0.1, 0],
      [0.2, 0],
    ]);
    expect(quantile(0.5, counted)).toBeCloseTo(0.3);
  });

  test('of an empty histogram are undefined', () => {
    expect(quantile(0.5, histogram([]))).toBeUndefined();
    expect(quantile(0.5, histogram([[Infinity, 0]]))).toBeUndefined();
  });

  test('agree with the exact quantiles of many values', () => {
    const bounds = Array.from({ length: 100 }, (_, i) => (i + 1) / 100);
    const values = Array.from({ length: 5000 }, (_, i) => ((i * 7919) % 5000) / 5000);
    const counted = histogram([
      ...bounds.map((bound): [number, number] => [bound, values.filter((value) => value <= bound).length]),
      [Infinity, values.length],
    ]);
    const sorted = values.toSorted((a, b) => a - b);
    for (const q of [0.01, 0.25, 0.5, 0.9, 0.99]) {
      expect(quantile(q, counted)).toBeCloseTo(sorted[Math.floor(q * values.length)] ?? 0, 2);
    }
  });

  test('between two readings use only the increase, or everything after a counter reset', () => {
    const before = histogram([
      [0.1, 100],
      [Infinity, 100],
    ]);
    const now = histogram([
      [0.1, 100],
      [0.2, 120],
      [Infinity, 120],
    ]);
    expect([...increase(before, now)]).toEqual([
      [0.1, 0],
      [0.2, 120],
      [Infinity, 20],
    ]);
    const restarted = histogram([
      [0.1, 1],
      [Infinity, 3],
    ]);
    expect(increase(before, restarted)).toBe(restarted);
  });
});
