/** Wraps a handler so that its exceptions are logged and yield status 500. */
import type { Logger } from '#core/ports/logger.ts';
import { plainStatus } from './http-message.ts';
import type { HttpHandler, HttpRequest, HttpResponse } from './http-message.ts';

export class SafeHandler {
  readonly #handler: HttpHandler;
  readonly #logger: Logger;

  constructor(handler: HttpHandler, logger: Logger) {
    this.#handler = handler;
    this.#logger = logger;
  }

  async handle(request: HttpRequest): Promise<HttpResponse> {
    try {
      return await this.#handler(request);
    } catch (error) {
      if (!request.signal.aborted) this.logFailure(request.path, error);
      return plainStatus(500, 'Internal Server Error');
    }
  }

  logFailure(path: string, error: unknown): void {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.#logger.error('HTTP handler failed', { path, error: text });
  }
}
