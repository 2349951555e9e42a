import { getPriority, setPriority } from 'node:os';
import { messageOf } from '#core/base/thrown.ts';

const CLIENT_NICENESS = -15;

/**
 * Runs `load` with this thread ahead of the running members. One thread plays hundreds of clients. With an equal share
 * of the CPU, they would read more slowly than docs/limits.md requires, and a member would rightly disconnect them.
 */
export async function withPriority(note: (what: string) => void, load: () => Promise<void>): Promise<void> {
  const niceness = getPriority();
  try {
    setPriority(Math.min(niceness, CLIENT_NICENESS));
  } catch (error) {
    note(`the clients have no priority over the members: ${messageOf(error)}`);
  }
  await load().finally(() => setPriority(niceness));
}
