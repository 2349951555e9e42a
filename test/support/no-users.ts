import type { Authenticator } from '#server/callers/authenticator.ts';
import { UserTraffic } from '#server/callers/user-traffic.ts';

/** What a UsageMonitor needs of the authenticator of a store without users. */
export const NO_USERS: Pick<Authenticator, 'traffic' | 'usersFor'> = {
  traffic: new UserTraffic({ hasUser: () => false }),
  usersFor: () => undefined,
};
