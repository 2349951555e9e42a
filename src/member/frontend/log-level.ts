/** Adds the /log/level route of the client URLs, which controls this process's log level. */
import { logLevelOf } from '#adapters/config/log-config.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import { logLevelHandler } from '#adapters/http/log-level.ts';
import type { Routes } from '#adapters/http/routes.ts';
import type { RootLogger } from '#adapters/observability/logger.ts';
import type { LocalMember } from '../wiring/local-member.ts';
import { whyNotRoot } from './root-only.ts';

const CLOSED = 'authentication is off: the log level changes for everybody with --open-log-level, or for nobody';

export interface LogLevelDeps {
  readonly config: ServerConfig;
  readonly member: LocalMember;
  readonly logger: RootLogger;
}

export function addLogLevel(routes: Routes, { config, member, logger }: LogLevelDeps): void {
  const { authenticator } = member.server;
  const closed = config.openLogLevel ? undefined : CLOSED;
  const handler = logLevelHandler({
    refusal: async (authorization) => (authenticator.enabled ? whyNotRoot(member, authorization) : closed),
    level: () => logger.level,
    change(name) {
      const level = logLevelOf(name);
      if (level !== undefined) changeLevel(logger, level);
      return level !== undefined;
    },
  });
  routes.exact('/log/level', handler);
}

/** Always logs the change, whatever the old and new levels, so that the log cannot be silenced without a trace. */
function changeLevel(logger: RootLogger, to: RootLogger['level']): void {
  const from = logger.level;
  logger.level = 'info';
  logger.info('changed the log level', { from, to });
  logger.level = to;
}
