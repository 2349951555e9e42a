/**
 * The command as a shell script. Package managers link to it or wrap it, so it has to resolve its own location. A
 * JavaScript file's shebang could pass Node options only where `env -S` is supported.
 */
import nodeEnvironment from '../node-environment.json' with { type: 'json' };
import nodeOptions from '../node-options.json' with { type: 'json' };

/** The `node` on the PATH, whose version is unknown. */
const ANY_NODE = 'node';

/**
 * `node` and `bundle` are shell expressions, in which $dir is the script's own folder. `libraryDir` names a folder
 * beside Node with shared libraries.
 */
export function launcherScript(node: string, bundle: string, libraryDir?: string): string {
  // A Node that is too old rejects the options. Without them it gets far enough for the bundle to name the version it needs.
  const versionCheck = `node --disable-sigusr1 --version >/dev/null 2>&1 || exec node "${bundle}" "$@"\n`;
  const defaults = Object.entries(nodeEnvironment).map(([name, value]) => `${name}="\${${name}-${value}}"`);
  // The dynamic loader expands $ORIGIN to each executable's folder, so the tools that quorate runs keep their own libraries.
  if (libraryDir !== undefined) {
    defaults.push(`LD_LIBRARY_PATH="\${LD_LIBRARY_PATH:+$LD_LIBRARY_PATH:}"'$ORIGIN/${libraryDir}'`);
  }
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
export QUORATE_RUN_AS="$0" ${defaults.join(' ')}
${node === ANY_NODE ? versionCheck : ''}exec ${node} ${nodeOptions.join(' ')} "${bundle}" "$@"
`;
}
