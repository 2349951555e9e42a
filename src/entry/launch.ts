/** The first file of the command: everything that takes time to load comes after it. */
import '../platform/debug-signal.ts';
import '../platform/end-signals.ts';
import { setFlagsFromString } from 'node:v8';
import { versionText } from '../config/version.ts';
import { loadProgram } from './load-program.ts';

/** Set by scripts/build.ts. */
declare const PROGRAM_FILE: string;

const OLDEST_NODE = [22, 18] as const;

const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
const [oldestMajor, oldestMinor] = OLDEST_NODE;
if (major < oldestMajor || (major === oldestMajor && minor < oldestMinor)) {
  process.stderr.write(`quorate: needs Node ${OLDEST_NODE.join('.')} or newer; this is ${process.version}\n`);
  process.exitCode = 1;
} else if (process.argv.length === 3 && process.argv[2] === '--version') {
  process.stdout.write(`${versionText()}\n`);
} else {
  const { program, keepCodeIfNew } = loadProgram(import.meta.url, PROGRAM_FILE);
  // When the program did something other than serve, V8 has made too little code to be worth keeping.
  if (await program.command()) {
    keepCodeIfNew();
    // Shorter garbage collections (docs/adr/0004-garbage.md). On the command line it would make V8 refuse the code that Node brings
    // for its own modules: a start would take 55 ms of CPU time more.
    setFlagsFromString('--page-promotion-threshold=50');
    // Only this line of V8 needs the option, and later ones complain of it.
    if (process.versions.v8.startsWith('13.')) setFlagsFromString('--no-separate-gc-phases');
  }
}
