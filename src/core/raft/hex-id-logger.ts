/** Logs member IDs in hexadecimal, as etcd and etcdctl print them. */
import type { LogFields, Logger } from '../ports/logger.ts';

/** For the Raft core only, where every bigint is a member ID: terms and indexes are numbers. */
export function hexIdLogger(logger: Logger): Logger {
  return {
    debug: (message, fields) => logger.debug(message, withHexIds(fields)),
    info: (message, fields) => logger.info(message, withHexIds(fields)),
    warn: (message, fields) => logger.warn(message, withHexIds(fields)),
    error: (message, fields) => logger.error(message, withHexIds(fields)),
  };
}

function withHexIds(fields: LogFields | undefined): LogFields | undefined {
  return fields && Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, toHex(value)]));
}

function toHex(value: unknown): unknown {
  if (typeof value === 'bigint') return value.toString(16);
  return Array.isArray(value) ? value.map(toHex) : value;
}
