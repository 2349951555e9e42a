import { expect, test } from 'vitest';
import { integrityTile } from '../../../src/ui/integrity.ts';
import { parseMetrics } from '#core/base/metrics-text.ts';

function tile(detections: number, pending: number, scrubbed: number): { value: string; note: string } {
  const lines = [
    `quorate_damage_detected_total ${detections}`,
    `quorate_repair_pending ${pending}`,
    `quorate_scrub_last_success_timestamp_seconds ${scrubbed}`,
  ];
  return integrityTile(parseMetrics(lines.join('\n')), 1000);
}

test('the integrity tile shows the detections, a pending repair and the age of the last scrub', () => {
  expect(tile(0, 0, 0)).toEqual({ value: 'none found', note: 'no scrub since the start' });
  expect(tile(1, 1, 0).value).toBe('repairing');
  expect(tile(2, 0, 970)).toEqual({
    value: 'repaired 2 ×',
    note: expect.stringMatching(/^scrubbed 30 ?s ago$/) as unknown,
  });
});
