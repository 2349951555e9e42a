/**
 * The timers and clocks as they were when this module was loaded. Test runners replace the globals, which would stop an
 * embedded server. The bundle's scripts therefore get these as local variables of the same names (scripts/build.ts).
 */
export const REAL_TIMERS = {
  setTimeout,
  clearTimeout,
  setInterval,
  clearInterval,
  setImmediate,
  clearImmediate,
  queueMicrotask,
  Date,
  performance,
  quorateTimerPromises: { ...process.getBuiltinModule('node:timers/promises') },
} as const;
