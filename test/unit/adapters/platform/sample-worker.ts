/** The worker of worker-client.test.ts. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { DamagedDataError } from '#core/base/damage.ts';
import { serveCalls } from '#adapters/platform/worker-server.ts';

export interface SampleApi {
  readonly request: 'echo' | 'read' | 'wait' | 'exit' | 'crash' | 'return a function';
  readonly input: string;
  readonly progress: string;
  readonly result: unknown;
}

serveCalls<SampleApi>(async (request, call) => {
  switch (request) {
    case 'echo':
      return new Promise((resolve) => (call.onInput = resolve));
    case 'read':
      try {
        return readFileSync(new URL('missing', import.meta.url));
      } catch (error) {
        throw new DamagedDataError('rev', 'unreadable', { cause: error });
      }
    case 'wait':
      await once(call.signal, 'abort');
      call.report('cleaned up');
      throw call.signal.reason;
    case 'exit':
      return process.exit();
    case 'crash':
      return new Promise(() =>
        setImmediate(() => {
          throw new Error('uncaught');
        }),
      );
    case 'return a function':
      return () => {};
  }
});
