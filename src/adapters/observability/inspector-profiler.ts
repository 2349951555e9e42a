/** Profiles the main JavaScript thread with Node's inspector. Loaded only when a profile is requested. */
import { Session } from 'node:inspector/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import v8 from 'node:v8';

export class InspectorProfiler {
  /** If `signal` is aborted, returns the samples collected so far. */
  async profile(kind: 'cpu' | 'heap' | 'allocations', seconds: number, signal: AbortSignal): Promise<string> {
    const session = new Session();
    session.connect();
    try {
      return await (kind === 'cpu'
        ? cpuProfile(session, seconds, signal)
        : heapProfile(session, kind === 'allocations', seconds, signal));
    } finally {
      session.disconnect();
    }
  }

  /** Taking the snapshot blocks the event loop. Only its text is streamed. */
  async *heapSnapshot(): AsyncGenerator<string> {
    const stream = v8.getHeapSnapshot();
    stream.setEncoding('utf8');
    for await (const part of stream) yield String(part);
  }
}

async function cpuProfile(session: Session, seconds: number, signal: AbortSignal): Promise<string> {
  await session.post('Profiler.enable');
  await session.post('Profiler.start');
  await elapsed(seconds, signal);
  const { profile } = await session.post('Profiler.stop');
  await session.post('Profiler.disable');
  return JSON.stringify(profile);
}

/** With `withCollected`, objects that have since been garbage-collected are included. */
async function heapProfile(
  session: Session,
  withCollected: boolean,
  seconds: number,
  signal: AbortSignal,
): Promise<string> {
  await session.post('HeapProfiler.enable');
  await session.post('HeapProfiler.startSampling', {
    includeObjectsCollectedByMajorGC: withCollected,
    includeObjectsCollectedByMinorGC: withCollected,
  });
  await elapsed(seconds, signal);
  const { profile } = await session.post('HeapProfiler.stopSampling');
  await session.post('HeapProfiler.disable');
  return JSON.stringify(profile);
}

async function elapsed(seconds: number, signal: AbortSignal): Promise<void> {
  await sleep(seconds * 1000, undefined, { signal, ref: false }).catch(() => {});
}
