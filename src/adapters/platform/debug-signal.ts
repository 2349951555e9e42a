/**
 * Makes the command ignore SIGUSR1, as etcd does. Node's default is to open its debugger, which has no authentication.
 *
 * The launchers pass --disable-sigusr1, which also covers Node's own start-up. This module covers `node quorate.mjs`, where that option
 * is missing. The library must not import it: a host program's signals are the host's.
 */
const INSPECT_OPTION = /(?:^|\s)--inspect(?:-brk|-wait)?(?:=|\s|$)/;
/** Node opens the debugger through another thread, so a signal from before the listener can take effect after it. */
const RECHECK_MS = 500;

if (!process.execArgv.includes('--disable-sigusr1')) {
  process.on('SIGUSR1', () => {});
  const options = [...process.execArgv, process.env['NODE_OPTIONS'] ?? ''].join(' ');
  if (process.features.inspector && !INSPECT_OPTION.test(options)) {
    closeDebugger();
    setTimeout(closeDebugger, RECHECK_MS).unref();
  }
}

function closeDebugger(): void {
  const inspector = process.getBuiltinModule('node:inspector');
  if (inspector.url() !== undefined) inspector.close();
}
