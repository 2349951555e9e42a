/** The file with a member's variables. Both systemd and a shell read it, so it may hold only what they read alike. */
import type { Environment } from './settings-store.ts';

const DOUBLE_QUOTED = /"((?:[^"\\$`]|\\[^])*)"/.source;
const SINGLE_QUOTED = /'([^']*)'/.source;
const UNQUOTED = /((?!~)(?:[\w\p{L}!#%*+,./:=?@^~[\]{}-]|\\[^])*)/u.source;
/** An assignment, a comment or an empty line. */
const STATEMENT = new RegExp(
  `[ \\t]*(?:([A-Za-z_]\\w*)=(?:${DOUBLE_QUOTED}|${SINGLE_QUOTED}|${UNQUOTED})[ \\t]*|[#;].*)?(?:\\n|$)`,
  'guy',
);

/** The first that matches a rejected line says what is wrong with it. */
const MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^\s*export\s/, 'systemd ignores a line that begins with export: remove that word'],
  [/[^\S \t]|\p{Cf}/u, 'it holds an invisible character, such as a no-break space: type the line again'],
  [/[‘’“”]/, 'it holds typographic quotes: replace them with plain ones'],
  [/^\s*\w+(?:\s+=|=\s)/, 'a shell allows no space around the =: remove it'],
  [/^(?!\s*[A-Za-z_]\w*=)/, 'it must have the form NAME="value"'],
  [/\s#/, 'systemd takes a comment for a part of the value: give the comment a line of its own'],
];
const QUOTING = 'systemd and a shell may read its value differently: put the whole value between single quotes';

export function environmentText(environment: Environment): string {
  const lines = Object.entries(environment).map(
    ([name, value]) => `${name}="${value.replaceAll(/["$\\`]/g, '\\$&')}"\n`,
  );
  return lines.join('');
}

/** Throws for a line that is not understood. The message names `path`, and omits the value, which may be a secret. */
export function parseEnvironment(path: string, text: string): Environment {
  const environment = new Map<string, string>();
  let end = 0;
  for (const [statement, name, double, single, plain = ''] of text.matchAll(STATEMENT)) {
    end += statement.length;
    if (name === undefined) continue;
    environment.set(name, single ?? (double ?? plain).replaceAll(escapeIn(double !== undefined), '$1'));
  }
  if (end === text.length) return Object.fromEntries(environment);
  const [line = ''] = text.slice(end).split('\n', 1);
  const problem = MISTAKES.find(([pattern]) => pattern.test(line))?.[1] ?? QUOTING;
  throw new Error(`cannot read line ${text.slice(0, end).split('\n').length} of ${path}: ${problem}`);
}

/** Captures the character that an escape stands for. An escaped line end stands for nothing. */
function escapeIn(isQuoted: boolean): RegExp {
  return isQuoted ? /\\(?:\n|(["$\\`]))/g : /\\(?:\n|(.))/g;
}
