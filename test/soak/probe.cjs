/**
 * Preloaded into each member of a soak. On SIGWINCH every thread collects its garbage, and the main thread writes what
 * it still holds to SOAK_PROBE_FILE.
 * It also holds the planted leaks, each of which loses something per accepted connection.
 *
 * This is plain JavaScript, because every thread of the member loads it, and type stripping would add to their memory.
 */
const { subscribe } = require('node:diagnostics_channel');
const { openSync, renameSync, writeFileSync } = require('node:fs');
const path = require('node:path');
const { getHeapSpaceStatistics, setFlagsFromString } = require('node:v8');
const { runInNewContext } = require('node:vm');
const { BroadcastChannel, isMainThread } = require('node:worker_threads');

const { SOAK_PROBE_FILE: file, SOAK_LEAK: leak } = process.env;
const kept = [];
const LEAKS = {
  // About 3.6 MB per minute: well above the heap's allowance, and well below that of the process's memory.
  heap: () => kept.push(Array.from({ length: 8000 }, Math.random)),
  buffers: () => kept.push(Buffer.alloc(1_000_000, 1)),
  descriptors: () => openSync(__filename, 'r'),
  files: () => {
    const dataDir = process.argv.find((word) => word.startsWith('--data-dir=')).slice('--data-dir='.length);
    writeFileSync(path.join(dataDir, `leaked-${kept.push(0)}`), Buffer.alloc(400_000));
  },
};

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc');
const threads = new BroadcastChannel('soak-probe').unref();

function collect() {
  gc();
  // Another thread frees the buffers after a collection, and the next collection waits for it.
  gc({ type: 'minor' });
}

// V8 leaves 64 MB of dead buffers in a worker thread. malloc keeps the memory of each new peak, which looks like growth.
threads.addEventListener('message', collect);

if (isMainThread) {
  process.on('SIGWINCH', () => {
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- A BroadcastChannel has no origin.
    threads.postMessage('collect');
    collect();
    // The compiler adds code for many minutes. The process's memory includes it.
    const spaces = getHeapSpaceStatistics().filter(({ space_name: name }) => !/code|trusted/.test(name));
    const heap = spaces.reduce((sum, space) => sum + space.space_used_size, 0);
    const buffers = process.memoryUsage().arrayBuffers;
    writeFileSync(`${file}.tmp`, JSON.stringify({ heap, buffers }));
    renameSync(`${file}.tmp`, file);
  });
  for (const name of leak ? leak.split(',') : []) subscribe('net.server.socket', LEAKS[name]);
}
