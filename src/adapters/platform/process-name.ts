/**
 * Makes the process look like a native program to `ps`. Tools such as kube-bench find etcd by the first word of its
 * command line, and read its flags from the others.
 */
import { closeSync, openSync, readFileSync, readSync, writeFileSync, writeSync } from 'node:fs';
import { basename } from 'node:path';

/** The command line keeps its length, so a rewritten one ends with a terminator and at least two more NULs. */
const REWRITTEN_END = '\0\0\0';
/** The position of arg_start in /proc/PID/stat, among the fields after the process's name. */
const ARG_START_FIELD = 45;

/** Does nothing where /proc is missing or read-only. */
export function nameProcess(): void {
  const [, script = '', ...args] = process.argv;
  // A shell launcher passes on its own name.
  const program = process.env['QUORATE_RUN_AS'] || script;
  try {
    writeFileSync('/proc/self/comm', basename(program) === 'etcd' ? 'etcd' : 'quorate');
    if (!setCommandLine([program, ...args])) setCommandLine([basename(program), ...args]);
  } catch {
    // The server works under Node's name too.
  }
}

/**
 * The server's arguments in the content of /proc/PID/cmdline, whether or not it was rewritten. An empty last argument
 * is indistinguishable from padding, so it is restored if the argument before it `needsValue`.
 */
export function argumentsIn(commandLine: string, needsValue: (argument: string) => boolean): string[] {
  const words = commandLine.split('\0').slice(0, -1);
  if (commandLine.endsWith(REWRITTEN_END)) {
    const args = words.slice(1, words.findLastIndex((word) => word !== '') + 1);
    return needsValue(args.at(-1) ?? '') ? [...args, ''] : args;
  }
  // Node or an init process, its options, and the program.
  return words.slice(words.findIndex((word, at) => at > 0 && !word.startsWith('-')) + 1);
}

/**
 * Returns false if the words do not fit. Node works on a copy of its arguments, so that `process.title` can overwrite
 * this same memory. A title cannot be used here, because it is a single word.
 */
function setCommandLine(words: readonly string[]): boolean {
  const current = readFileSync('/proc/self/cmdline');
  const wanted = Buffer.from(words.join('\0') + REWRITTEN_END);
  if (wanted.length > current.length) return false;
  const stat = readFileSync('/proc/self/stat', 'latin1');
  const address = Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[ARG_START_FIELD]);
  const memory = openSync('/proc/self/mem', 'r+');
  try {
    const found = Buffer.alloc(current.length);
    readSync(memory, found, 0, found.length, address);
    // An emulator may report an address that holds something else.
    if (found.equals(current)) writeSync(memory, Buffer.concat([wanted], found.length), 0, found.length, address);
    return true;
  } finally {
    closeSync(memory);
  }
}
