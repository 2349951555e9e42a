/** Preloaded into the server. Clients may fill half of its pool, so the limits on its growth need a known memory size. */
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';

os.totalmem = () => 2 * 1024 ** 3;
syncBuiltinESMExports();
