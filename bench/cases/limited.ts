import type { Measurement } from '../case.ts';
import { ControlGroup, type Limit } from '../servers/control-group.ts';

/**
 * Calls `measure` with the command prefix of a control group. If none can be created, skips it and prints the reason.
 */
export async function withLimit(
  limit: Limit,
  measure: (wrapper: readonly string[]) => Promise<Measurement[]>,
): Promise<Measurement[]> {
  const group = ControlGroup.create(limit);
  if (typeof group === 'string') {
    console.error(`skipped: ${group}`);
    return [];
  }
  try {
    return await measure(group.wrapper);
  } finally {
    await group.remove();
  }
}
