import type { LogFields } from '#core/ports/logger.ts';

/** A warning collected before the logger exists, and logged later with logger.warn(message, fields). */
export interface ConfigWarning {
  readonly message: string;
  readonly fields: LogFields;
}
