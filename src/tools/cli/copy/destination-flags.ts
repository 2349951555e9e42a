import type { ClientFlagName } from '../client/flags.ts';

/** As in `etcdctl make-mirror`, each has a twin that begins with `dest-`. The source's credentials never go to another cluster. */
export const DESTINATION_FLAGS: readonly ClientFlagName[] = [
  'endpoints',
  'cacert',
  'cert',
  'key',
  'user',
  'password',
  'insecure-transport',
];
