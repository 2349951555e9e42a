/** Reads the options of `quorate undo`, and writes the options that it offers for pasting. */
import type { Target } from '#adapters/backup/target.ts';
import { keyOfText, keyText, safeText } from '#core/base/key-text.ts';
import { redactUrlsIn } from '#core/base/redact-url.ts';
import { REGISTRY } from '#core/kubernetes/key.ts';
import type { Keys } from '../../undo/scope.ts';
import { DIRECT, parseSelector, selectorText, type Selector } from '../../undo/selector.ts';
import { CLIENT_FLAGS } from '../client/flags.ts';
import { revisionOf, targetOf } from '../data/backup-commands.ts';
import { BadArguments, text, texts, valueOf, warnOfNoEffect, wholePrefix, type Args } from '../data/command-parts.ts';
import type { Output } from '../subcommands.ts';
import { ROWS_DEFAULT } from './defaults.ts';
import { snapshotPath } from './sources.ts';

export interface UndoOptions {
  readonly keys: Keys;
  /** From --etcd-prefix, or else the default. */
  readonly root: Uint8Array;
  readonly deletion: Selector | undefined;
  readonly excluded: readonly Uint8Array[];
  /** undefined: the command lists deletions. Without a revision and a time: the snapshot's state. */
  readonly target: Target | undefined;
  readonly plannedAt: number | undefined;
  readonly rowsMax: number;
  readonly isRewind: boolean;
}

/** The options that a follow-up command inherits. Secrets are never printed. */
const INHERITED = [
  ...Object.keys(CLIENT_FLAGS).filter((name) => name !== 'password' && name !== 'auth-jwt-token'),
  'from',
  'key-file',
  'generation',
  'allow-other-cluster',
  'exclude',
  'revert-modified',
  'remove-newer',
  'rewind',
];

export function undoOptions(args: Args, output: Output): UndoOptions {
  const deletion = deletionOf(args);
  const options = {
    keys: keysOf(args),
    root: keyOfText(
      ('etcd-prefix' in args ? text(args, 'etcd-prefix') : REGISTRY).replace(/^\/*/, '/').replace(/\/*$/, '/'),
    ),
    deletion,
    excluded: texts(args, 'exclude').map(keyOfText),
    target: checkedTarget(args, deletion),
    plannedAt: 'planned-at' in args ? revisionOf(args, 'planned-at') : undefined,
    rowsMax: 'limit' in args ? revisionOf(args, 'limit') : ROWS_DEFAULT,
    isRewind: isSet(args, 'rewind'),
  };
  if (options.isRewind) {
    if (deletion !== undefined || options.target === undefined)
      refuse('--rewind needs --to-time or --to-revision, with --prefix or --namespace, and no --deletion');
    if ('prefix' in args) wholePrefix(args, 'prefix');
  }
  if (isSet(args, 'allow-other-cluster') && !('generation' in args) && snapshotPath(args) === undefined)
    refuse('--allow-other-cluster needs --generation, or a snapshot file in --from');
  warnOfUnused(args, output, options.target !== undefined);
  return options;
}

export function isSet(args: Args, name: string): boolean {
  return valueOf(args, name) === true;
}

function refuse(message: string): never {
  throw new BadArguments(message);
}

function keysOf(args: Args): Keys {
  if ('prefix' in args && 'namespace' in args) refuse('only one of --prefix and --namespace can be set');
  const namespaces = [...new Set(texts(args, 'namespace').flatMap((list) => list.split(',')))];
  if (!namespaces.every((name) => /^[a-z0-9-]+$/.test(name)))
    refuse('invalid argument for --namespace: a name consists of a-z, 0-9 and "-"');
  return { prefix: keyOfText(text(args, 'prefix')), namespaces };
}

function deletionOf(args: Args): Selector | undefined {
  const [given, ...more] = texts(args, 'deletion');
  if (given === undefined) return undefined;
  if (more.length > 0) refuse('--deletion can be given once: undo one row after another');
  if (isSet(args, 'remove-newer'))
    refuse('--remove-newer returns the whole scope to an earlier state: leave out --deletion for that');
  const selector =
    parseSelector(given) ?? refuse('invalid argument for --deletion: revisions, such as 1463 or 1463-2501');
  if (selector.only === DIRECT && !('prefix' in args)) refuse(`--deletion with :${DIRECT} needs --prefix`);
  return selector;
}

function checkedTarget(args: Args, deletion: Selector | undefined): Target | undefined {
  const target = targetOf(args, 'to');
  const { revision, timeMs } = target;
  const hasKeys = 'prefix' in args || 'namespace' in args;
  const isSnapshot = snapshotPath(args) !== undefined;
  if ((revision ?? timeMs ?? deletion) === undefined && !(isSnapshot && (hasKeys || isSet(args, 'apply')))) {
    if (!isSet(args, 'apply')) return undefined;
    refuse('--apply needs --to-revision or --to-time; without these three, undo lists recent deletions');
  }
  if (!hasKeys) refuse('choose the keys with --prefix or --namespace');
  if (deletion !== undefined) {
    const before = deletion.first - 1;
    if (timeMs === undefined && (revision ?? before) === before) return { ...target, revision: before };
    refuse(`this --deletion goes with --to-revision=${before}: leave out --deletion to restore another state`);
  }
  if (timeMs === undefined) return target;
  if (!('from' in args) || isSnapshot) {
    refuse(
      '--to-time needs --from with a continuous backup, because only that records times. ' +
        'Leave it out to list recent deletions with their revisions',
    );
  }
  if (timeMs > Date.now())
    refuse(`--to-time ${new Date(timeMs).toISOString()} is in the future: check the date and the time zone`);
  return target;
}

function warnOfUnused(args: Args, output: Output, isPlan: boolean): void {
  for (const name of ['prefix', 'etcd-prefix', 'from', 'generation']) {
    if (new Set(texts(args, name)).size > 1) output.error(`Warning: only the last --${name} has an effect`);
  }
  if (!('deletion' in args)) warnOfNoEffect(args, output, ['with-dependents'], 'without --deletion');
  if (!isPlan)
    return warnOfNoEffect(args, output, ['exclude', 'revert-modified', 'remove-newer', 'planned-at'], 'on the list');
  const isBackup = 'from' in args && snapshotPath(args) === undefined;
  warnOfNoEffect(args, output, isBackup ? ['limit', 'since'] : ['limit'], 'on a plan');
  if (!['revert-modified', 'remove-newer', 'rewind'].some((name) => isSet(args, name)))
    warnOfNoEffect(args, output, ['planned-at'], 'without --revert-modified or --remove-newer');
}

interface Selection extends Keys {
  readonly root: Uint8Array | undefined;
  readonly selector: Selector | undefined;
  readonly withDependents?: boolean;
  /** Also names the default root, where detection could choose another. */
  readonly namesRoot?: boolean;
}

/** The arguments that select these keys, unquoted. `revision` applies without a selector. */
export function selectionWords(
  { root, selector, withDependents, namesRoot = false, prefix, namespaces }: Selection,
  revision = 0,
): string[] {
  return [
    ...(root === undefined || (keyText(root) === REGISTRY && !namesRoot) ? [] : [rootWord(root)]),
    ...(selector === undefined ? [] : [`--deletion=${safeText(selectorText(selector))}`]),
    ...(withDependents === true ? ['--with-dependents'] : []),
    // yargs strips the quotes around a value.
    namespaces.length > 0
      ? `--namespace=${safeText(namespaces.join(','))}`
      : `--prefix=${keyText(prefix).replace(/^"/, '\\x22').replace(/^'/, '\\x27')}`,
    `--to-revision=${selector === undefined ? revision : selector.first - 1}`,
  ];
}

export function rootWord(root: Uint8Array): string {
  return `--etcd-prefix=${rootText(root)}`;
}

/** As kube-apiserver's flag is written. */
export function rootText(root: Uint8Array): string {
  return keyText(root).slice(0, -1) || '/';
}

/** The arguments with which another undo reaches the same cluster and history. */
export function inheritedWords(args: Args): string[] {
  const printable = (name: string, value: string): string => {
    if (name === 'exclude') return keyText(keyOfText(value));
    return safeText(name === 'user' ? value.replace(/:.*/s, '') : redactUrlsIn(value));
  };
  return INHERITED.flatMap((name) =>
    isSet(args, name)
      ? `--${name}`
      : texts(args, name)
          .filter((value) => value !== '')
          .map((value) => `--${name}=${printable(name, value)}`),
  );
}
