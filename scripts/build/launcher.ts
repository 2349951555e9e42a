/**
 * The command as a shell script. Package managers link to it, or write a script that runs it, so that it has to find out where
 * it lies; and the first line of a JavaScript file would carry the options of Node only where `env -S` is understood.
 */
import nodeEnvironment from '../node-environment.json' with { type: 'json' };
import nodeOptions from '../node-options.json' with { type: 'json' };

/** The `node` on the PATH, whose version is unknown. */
const ANY_NODE = 'node';

/** `node` and `bundle`: as the script says it, where $dir is its own folder. */
export function launcherScript(node: string, bundle: string): string {
  // A Node that is too old rejects the options. Without them it gets far enough for the bundle to name the version it needs.
  const versionCheck = `node --disable-sigusr1 --version >/dev/null 2>&1 || exec node "${bundle}" "$@"\n`;
  const defaults = Object.entries(nodeEnvironment).map(([name, value]) => `${name}="\${${name}-${value}}"`);
  return `#!/bin/sh
trap '' USR1
# Node undoes nohup. A child that survives SIGHUP shows that the signal is ignored.
{ /bin/sh -c 'kill -HUP $$'; } 2>/dev/null && export QUORATE_NOHUP=1
self=$0
while [ -L "$self" ]; do
  link=$(readlink "$self")
  case $link in /*) self=$link ;; *) self=\${self%/*}/$link ;; esac
done
dir=\${self%/*}
export ${defaults.join(' ')}
${node === ANY_NODE ? versionCheck : ''}exec ${node} ${nodeOptions.join(' ')} "${bundle}" "$@"
`;
}
