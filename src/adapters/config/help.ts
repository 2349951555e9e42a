/** The text of --help, from the command table and the option table. */
import { COMMAND_GROUPS, COMMANDS } from './commands.ts';
import type { OptionSpec, Support } from './option-spec.ts';
import { OPTION_GROUPS } from './options.ts';

const WIDTH = 100;
const COLUMN = 28;
const INDENT = '    ';
const REMARK: Readonly<Record<Support, string>> = {
  supported: '',
  noEffect: ' (accepted, without effect)',
  unsupported: ' (not supported yet)',
  removed: ' (no longer there)',
};
/** Groups that --help omits. docs/flags.md lists them. */
const HIDDEN_TITLES = new Set(['Ignored', 'Removed from etcd', 'Former switches of feature gates']);

const USAGE = `Usage:

  quorate [flags]             Start an etcd v3 server on localhost:2379.
  quorate COMMAND [options]   Run a command.
  quorate COMMAND -h          Show its options.

Commands:

${Object.entries(COMMAND_GROUPS)
  .map(([task, names]) => `  ${task.padEnd(COLUMN)}${names.join(', ')}`)
  .join('\n')}

Below, each command is described, and then each of the server's flags.

${Object.entries(COMMANDS)
  .map(([name, { usage, description }]) => commandHelp(`${name} ${usage}`.trimEnd(), description))
  .join('\n')}
Every flag can also be set by an environment variable: ETCD_ and its name in upper case, with _
for -. With a configuration file (--config-file, YAML or JSON), etcd's flags and variables are
ignored, and quorate's own are refused. docs/flags.md lists every flag, those of earlier
releases too.
`;

export function helpText(): string {
  const groups = OPTION_GROUPS.filter(({ title }) => !HIDDEN_TITLES.has(title));
  return [USAGE, ...groups.map(({ title, options }) => `${title}:\n${options.map(optionHelp).join('')}`)]
    .join('\n')
    .trimEnd();
}

function commandHelp(usage: string, description: string): string {
  return `  quorate ${usage}\n${wrap(`${description.charAt(0).toUpperCase()}${description.slice(1)}.`)}\n`;
}

function optionHelp(spec: OptionSpec): string {
  const remark = REMARK[spec.support];
  return `  --${spec.name} '${spec.default}'${remark}\n${wrap(spec.help)}\n`;
}

function wrap(text: string): string {
  const lines: string[] = [];
  let line = INDENT;
  for (const word of text.split(' ')) {
    if (line.length + word.length + 1 > WIDTH && line !== INDENT) {
      lines.push(line);
      line = INDENT;
    }
    line += line === INDENT ? word : ` ${word}`;
  }
  return [...lines, line].join('\n');
}
