/**
 * The CPU time of this thread, which other processes hardly affect. A bound on it catches an algorithm of the wrong
 * complexity. Allow at least ten times the usual value, because machines differ.
 */
export function cpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}
