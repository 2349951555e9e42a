/** A preload for a member: SIGWINCH advances its monotonic clock by 70 s. Timers are not affected. */
const now = performance.now.bind(performance);
let skippedMs = 0;
process.on('SIGWINCH', () => (skippedMs += 70_000));
performance.now = () => now() + skippedMs;
