/** The command's entry point. It checks Node's version and handles --version before the slow load of the program. */
import '#adapters/platform/debug-signal.ts';
import '#adapters/platform/end-signals.ts';
import { setFlagsFromString } from 'node:v8';
import { codeOf, messageOf } from '#core/base/thrown.ts';
import { UNSUPPORTED_SYSTEM } from '#core/base/unsupported-system.ts';
import { versionText } from '#adapters/config/version.ts';
import { memoryLimitBytes } from '#adapters/platform/memory-limit.ts';
import { loadProgram } from './load-program.ts';
import { nodeVersionProblem } from './node-version.ts';

/** Set by scripts/build.ts. */
declare const PROGRAM_FILE: string;

/** With less memory, V8 keeps its own rule for the growth of the heap. */
const HEAP_GROWTH_MEMORY_BYTES_MIN = 1024 ** 3;

const problem = nodeVersionProblem(process.versions.node);
if (problem !== undefined) {
  process.stderr.write(`quorate: ${problem}\n`);
  process.exitCode = 1;
} else if (process.argv.length === 3 && process.argv[2] === '--version') {
  process.stdout.write(`${versionText()}\n`);
} else {
  const { program, keepCodeIfNew } = loadProgram(import.meta.url, PROGRAM_FILE);
  // Cache only after a server has started. Other commands compile too little code to be worth caching.
  if (await program.command().catch(reportUnsupported)) {
    keepCodeIfNew();
    // Shortens garbage collections (docs/internals/adr/0004-garbage.md). On the command line, the flag would make V8 reject the
    // code cache of Node's built-in modules, which would add 55 ms of CPU time to each start.
    setFlagsFromString('--page-promotion-threshold=50');
    // Array buffers count towards the heap's limit, but V8 raises the limit only for objects. With large values, full
    // collections would then run back to back.
    const hasOwnGrowth = process.execArgv.some((option) => /^--heap[-_]growing[-_]percent/.test(option));
    if (!hasOwnGrowth && memoryLimitBytes() >= HEAP_GROWTH_MEMORY_BYTES_MIN) {
      setFlagsFromString('--heap-growing-percent=300');
    }
  }
}

function reportUnsupported(error: unknown): false {
  if (codeOf(error) !== UNSUPPORTED_SYSTEM) throw error;
  process.stderr.write(`quorate: ${messageOf(error)}\n`);
  process.exitCode = 1;
  return false;
}
