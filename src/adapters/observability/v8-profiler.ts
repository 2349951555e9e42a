/** Profiles the main JavaScript thread. Loaded only when a profile is requested. */
import { setTimeout as sleep } from 'node:timers/promises';
import v8 from 'node:v8';

/** The settings of Chrome DevTools. Node's defaults sample 16 times less often, and cut stacks at 16 frames. */
const HEAP_SAMPLING = { sampleInterval: 32 * 1024, stackDepth: 128 };

export class V8Profiler {
  /** If `signal` is aborted, returns the samples collected so far. */
  async profile(kind: 'cpu' | 'heap' | 'allocations', seconds: number, signal: AbortSignal): Promise<string> {
    const withCollected = kind === 'allocations';
    const collected = {
      includeObjectsCollectedByMajorGC: withCollected,
      includeObjectsCollectedByMinorGC: withCollected,
    };
    const profile =
      kind === 'cpu'
        ? v8.startCpuProfile({ sampleInterval: 1 })
        : v8.startHeapProfile({ ...HEAP_SAMPLING, ...collected });
    await sleep(seconds * 1000, undefined, { signal, ref: false }).catch(() => {});
    return profile.stop();
  }

  /** Taking the snapshot blocks the event loop. Only its text is streamed. */
  async *heapSnapshot(): AsyncGenerator<string> {
    const stream = v8.getHeapSnapshot();
    stream.setEncoding('utf8');
    for await (const part of stream) yield String(part);
  }
}
