/**
 * Generates docs/command-reference.md from the command table. The options are left to each command's help. With --check it
 * writes nothing, and fails if the page is stale.
 */
import { COMMANDS } from '#adapters/config/commands.ts';
import { COMMAND_NOTES, CONNECTING, FILES } from './command-notes.ts';
import { code, table, writePage } from './generated-page.ts';

const rows = Object.entries(COMMANDS).map(([name, { description }]) => [
  name in COMMAND_NOTES ? `[${code(name)}](#${name})` : code(name),
  description,
]);
const page = [
  '# Command reference',
  '<!-- Generated from the command table and scripts/command-notes.ts by scripts/gen-command-reference.ts. Do not edit. -->',
  "`quorate help COMMAND` prints a command's options with their defaults. An option that has no effect causes a warning. Without a command, `quorate` runs a server with [these flags](flags.md).",
  table(['command', 'purpose'], rows),
  '## Connecting',
  CONNECTING,
  FILES,
  '## Notes on commands',
  ...Object.entries(COMMAND_NOTES).flatMap(([name, notes]) => [`### ${name}`, notes]),
].join('\n\n');
await writePage('command-reference.md', page);
