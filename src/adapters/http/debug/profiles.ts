/** /debug/pprof/ (--enable-pprof): serves Node's profiles at Go's pprof paths, where an equivalent exists. */

import { methodNotAllowed, movedTo, plainStatus, text } from '../http-message.ts';
import type { HttpHandler, HttpRequest, HttpResponse } from '../http-message.ts';
import type { Routes } from '../routes.ts';

const PREFIX = '/debug/pprof/';
const CPU_SECONDS = 30;
const HEAP_SECONDS = 10;
/** Limits the duration, because a profile accumulates data for as long as it runs. */
const SECONDS_MAX = 120;

export type ProfileKind = 'cpu' | 'heap' | 'allocations';

/** Takes profiles of the process. */
export interface Profiler {
  /** The profile as JSON, after `seconds` or when `signal` is aborted. */
  profile(kind: ProfileKind, seconds: number, signal: AbortSignal): Promise<string>;
  /** A snapshot of the entire heap. Taking it blocks the process. */
  heapSnapshot(): AsyncIterable<string>;
}

interface ProfileSpec {
  readonly kind: ProfileKind;
  readonly secondsByDefault: number;
  readonly fileName: string;
}

const PROFILES: Readonly<Record<string, ProfileSpec>> = {
  profile: { kind: 'cpu', secondsByDefault: CPU_SECONDS, fileName: 'profile.cpuprofile' },
  heap: { kind: 'heap', secondsByDefault: HEAP_SECONDS, fileName: 'heap.heapprofile' },
  allocs: { kind: 'allocations', secondsByDefault: HEAP_SECONDS, fileName: 'allocs.heapprofile' },
};

/** Go profiles without a Node equivalent, and what to use instead. */
const ELSEWHERE: Readonly<Record<string, string>> = {
  goroutine: 'There are no goroutines. What the one JavaScript thread does: /debug/pprof/profile.',
  threadcreate: 'Threads are made at the start only. What the JavaScript thread does: /debug/pprof/profile.',
  block: 'Nothing blocks on locks. How long the event loop was held up: nodejs_eventloop_lag_* in /metrics.',
  mutex: 'There are no mutexes. How long the event loop was held up: nodejs_eventloop_lag_* in /metrics.',
  symbol: 'Profiles hold the names of functions already.',
  trace: 'There is no execution trace. What the JavaScript thread does over time: /debug/pprof/profile.',
};

const INDEX = `/debug/pprof/

Profiles of this process, as JSON that Chrome DevTools, speedscope and VS Code open:

profile   CPU profile (.cpuprofile) of ?seconds=${CPU_SECONDS}
heap      sampled allocations of ?seconds=${HEAP_SECONDS} that are still in use at the end (.heapprofile);
          with ?snapshot=true all objects (.heapsnapshot), for root only: the server stands still while that is taken
allocs    sampled allocations of ?seconds=${HEAP_SECONDS}, in use or not (.heapprofile)
cmdline   command line, its words separated by NUL

One at a time, of at most ${SECONDS_MAX} seconds. Other paths of Go's pprof tell what there is instead:
${Object.keys(ELSEWHERE).join(', ')}.
`;

export interface ProfileDeps {
  /** Creates the profiler. It is not called until a profile is requested. */
  readonly load: () => Promise<Profiler>;
  readonly commandLine: () => readonly string[];
  /** Takes the Authorization header, and resolves to undefined if the caller has root's rights. */
  readonly whyNotRoot: (authorization: string | undefined) => Promise<string | undefined>;
}

export function addProfiles(routes: Routes, deps: ProfileDeps): void {
  const profiles = new Profiles(deps);
  routes.exact(PREFIX.slice(0, -1), (request) => movedTo(PREFIX, request));
  routes.exact(PREFIX, () => text(200, INDEX));
  routes.exact(`${PREFIX}cmdline`, () => text(200, deps.commandLine().join('\0')));
  for (const [name, message] of Object.entries(ELSEWHERE)) {
    routes.exact(`${PREFIX}${name}`, () => plainStatus(501, message));
  }
  for (const [name, spec] of Object.entries(PROFILES)) routes.exact(`${PREFIX}${name}`, profiles.handler(spec));
}

class Profiles {
  readonly #deps: ProfileDeps;
  /** Whether a profile is running. Concurrent profiles would measure each other. */
  #isBusy = false;

  constructor(deps: ProfileDeps) {
    this.#deps = deps;
  }

  handler(spec: ProfileSpec): HttpHandler {
    return async (request) => {
      if (request.method !== 'GET') return methodNotAllowed('GET');
      const seconds = Number(request.query.get('seconds') ?? spec.secondsByDefault);
      if (!(seconds > 0 && seconds <= SECONDS_MAX)) {
        return plainStatus(400, `seconds must be above 0 and at most ${SECONDS_MAX}`);
      }
      const isSnapshot = spec.kind === 'heap' && request.query.get('snapshot') === 'true';
      // A profile holds only stacks and sizes, but a snapshot also keys and live tokens.
      const refusal = isSnapshot ? await this.#deps.whyNotRoot(request.header('authorization')) : undefined;
      if (refusal !== undefined)
        return plainStatus(403, `a heap snapshot needs root's token in the Authorization header: ${refusal}`);
      if (this.#isBusy) return plainStatus(503, 'another profile is being taken');
      this.#isBusy = true;
      return isSnapshot ? this.#snapshot() : this.#profile(request, spec, seconds);
    };
  }

  async #profile(request: HttpRequest, { kind, fileName }: ProfileSpec, seconds: number): Promise<HttpResponse> {
    try {
      const profiler = await this.#deps.load();
      return attachment(fileName, await profiler.profile(kind, seconds, request.signal));
    } finally {
      this.#isBusy = false;
    }
  }

  async #snapshot(): Promise<HttpResponse> {
    const free = (): void => {
      this.#isBusy = false;
    };
    try {
      const profiler = await this.#deps.load();
      return attachment('heap.heapsnapshot', thenFree(profiler.heapSnapshot(), free));
    } catch (error) {
      free();
      throw error;
    }
  }
}

async function* thenFree(parts: AsyncIterable<string>, free: () => void): AsyncGenerator<string> {
  try {
    yield* parts;
  } finally {
    free();
  }
}

function attachment(fileName: string, body: string | AsyncIterable<string>): HttpResponse {
  const headers = {
    'Content-Type': 'application/json',
    'Content-Disposition': `attachment; filename="${fileName}"`,
    'X-Content-Type-Options': 'nosniff',
  };
  return { status: 200, headers, body };
}
