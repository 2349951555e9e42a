/** The modelled times in milliseconds. A write of 15 kB with three watchers takes about 1 ms, as in the benchmark. */
export const COST = {
  /** The main thread's. */
  request: 0.1,
  readByte: 6e-6,
  socketWrite: 0.03,
  writtenByte: 4e-6,
  entry: 0.2,
  entryByte: 1.5e-5,
  databaseCall: 0.004,
  /** Waits, which leave the main thread free. */
  oneWay: 0.5,
  sync: 2,
};
