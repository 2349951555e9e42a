import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { describe, expect, test } from 'vitest';

/** design: a file imports only from a lower level or from its own folder. */
const LEVELS: Record<string, number> = {
  base: 0,
  gen: 1,
  ports: 1,
  kubernetes: 1,
  raft: 2,
  mvcc: 2,
  lease: 2,
  watch: 3,
  membership: 3,
  auth: 3,
  usage: 3,
  apply: 4,
  server: 5,
  undo: 5,
  doctor: 5,
  backup: 6,
  storage: 6,
  peer: 6,
  rpc: 6,
  http: 6,
  observability: 6,
  platform: 6,
  config: 6,
  discovery: 6,
  workers: 7,
  migrate: 7,
  snapshot: 8,
  bootstrap: 9,
  restore: 10,
  member: 11,
  offline: 12,
  frontend: 12,
  cli: 13,
};
/** The entry points: the files at the top of src, and those in src/entry that load them. */
const TOP_LEVEL = 14;
const PURE_LEVEL_MAX = 4;
/** Runs in a browser: it shares with the server only the formats of what they exchange. */
const BROWSER = 'ui';
const BROWSER_PACKAGES: ReadonlySet<string> = new Set(['uplot']);
const EXCHANGED = 'ui/cluster-view.ts';
const SHARED_WITH_BROWSER: ReadonlySet<string> = new Set([
  'ports/usage-report.ts',
  'base/metrics-text.ts',
  'base/self-check.ts',
]);
/** Speak to LMDB itself. */
const NATIVE_LMDB: ReadonlySet<string> = new Set(['storage/lmdb/native/addon.ts', 'storage/lmdb/native/native.ts']);
/** import/export … from '…', import '…' and import('…'); statements start a line, as the formatter leaves them. */
const IMPORT =
  /^(?:import|export)\b[^'";]*\bfrom\s+['"]([^'"]+)['"]|^import\s+['"]([^'"]+)['"]|\bimport\(\s*['"]([^'"]+)['"]/gm;
const SRC = join(import.meta.dirname, '..', '..', 'src');

interface Import {
  readonly file: string;
  readonly target: string;
}

function folderOf(path: string): string {
  const [first, ...rest] = path.split('/');
  return rest.length === 0 || first === 'entry' ? '' : (first ?? '');
}

function levelOf(path: string): number {
  const folder = folderOf(path);
  const level = folder === '' ? TOP_LEVEL : LEVELS[folder];
  if (level === undefined) throw new Error(`src/${path}: folder src/${folder} has no level`);
  return level;
}

function sourceFiles(): string[] {
  return readdirSync(SRC, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.endsWith('.ts'))
    .map((entry) => relative(SRC, join(entry.parentPath, entry.name)));
}

function importsOf(file: string): Import[] {
  const text = readFileSync(join(SRC, file), 'utf8');
  const found = text.matchAll(IMPORT);
  return Array.from(found, (match) => ({ file, target: match[1] ?? match[2] ?? match[3] ?? '' }));
}

/** Where an import of one of our own files leads, from src; undefined for a package. */
function resolvedTarget({ file, target }: Import): string | undefined {
  return target.startsWith('.') ? relative(SRC, join(SRC, dirname(file), target)) : undefined;
}

/** Files that import each other, over others or directly: each knot as the way through it, back to where it begins. */
function knots(imports: ReadonlyMap<string, readonly string[]>): string[] {
  const found: string[] = [];
  const done = new Set<string>();
  const path: string[] = [];
  const visit = (file: string): void => {
    if (path.includes(file)) found.push([...path.slice(path.indexOf(file)), file].join(' -> '));
    if (path.includes(file) || done.has(file)) return;
    path.push(file);
    for (const target of imports.get(file) ?? []) visit(target);
    path.pop();
    done.add(file);
  };
  for (const file of imports.keys()) visit(file);
  return found;
}

function violation(found: Import): string | undefined {
  const { file, target } = found;
  if (folderOf(file) === BROWSER) return browserViolation(found);
  const level = levelOf(file);
  if (!target.startsWith('.')) {
    if (level <= PURE_LEVEL_MAX)
      return `src/${file} imports ${target}: levels 0 to 4 import no package and no node: module`;
    return undefined;
  }
  const resolved = relative(SRC, join(SRC, dirname(file), target));
  if (resolved.startsWith('..')) return `src/${file} imports ${target}: outside of src`;
  if (NATIVE_LMDB.has(resolved) && !file.startsWith('storage/lmdb/'))
    return `src/${file} imports src/${resolved}: only src/storage/lmdb may`;
  if (folderOf(resolved) === folderOf(file)) return undefined;
  if (folderOf(resolved) === 'cli' && file !== 'main.ts')
    return `src/${file} imports src/${resolved}: only src/main.ts may`;
  if (folderOf(resolved) === BROWSER) {
    if (resolved === EXCHANGED && level > PURE_LEVEL_MAX) return undefined;
    return `src/${file} imports src/${resolved}: only src/${EXCHANGED} is for the server`;
  }
  return levelOf(resolved) < level ? undefined : `src/${file} imports src/${resolved}: not from a lower level`;
}

function browserViolation({ file, target }: Import): string | undefined {
  if (BROWSER_PACKAGES.has(target)) return undefined;
  const resolved = target.startsWith('.') ? relative(SRC, join(SRC, dirname(file), target)) : '';
  if (SHARED_WITH_BROWSER.has(resolved)) return undefined;
  return folderOf(resolved) === BROWSER ? undefined : `src/${file} imports ${target}: it runs in a browser`;
}

describe('layers', () => {
  test('every import goes to a lower level or stays in its folder', () => {
    const files = sourceFiles();
    expect(files.length).toBeGreaterThan(5);
    expect(files.flatMap(importsOf).map(violation).filter(Boolean)).toEqual([]);
  });

  test('no files import each other, types included', () => {
    const targets = (file: string): string[] =>
      importsOf(file)
        .map(resolvedTarget)
        .filter((target) => target !== undefined);
    expect(knots(new Map(sourceFiles().map((file) => [file, targets(file)])))).toEqual([]);
  });

  test('the search for knots finds one', () => {
    const imports = new Map([
      ['a', ['b', 'd']],
      ['b', ['c']],
      ['c', ['d', 'b']],
      ['d', []],
    ]);
    expect(knots(imports)).toEqual(['b -> c -> b']);
  });

  test('the check itself finds an upward import, an impure one and a stray lmdb', () => {
    expect(violation({ file: 'base/x.ts', target: '../mvcc/backend.ts' })).toContain('not from a lower level');
    expect(violation({ file: 'raft/x.ts', target: 'node:fs' })).toContain('levels 0 to 4');
    expect(violation({ file: 'member/x.ts', target: '../storage/lmdb/native/native.ts' })).toContain(
      'only src/storage/lmdb',
    );
    expect(violation({ file: 'embed.ts', target: './cli/health.ts' })).toContain('only src/main.ts');
    expect(violation({ file: 'server/x.ts', target: '../base/bytes.ts' })).toBeUndefined();
  });

  test('the check keeps browser and server apart', () => {
    expect(violation({ file: 'ui/x.ts', target: '../base/bytes.ts' })).toContain('runs in a browser');
    expect(violation({ file: 'ui/x.ts', target: 'node:fs' })).toContain('runs in a browser');
    expect(violation({ file: 'ui/x.ts', target: './api.ts' })).toBeUndefined();
    expect(violation({ file: 'http/ui/x.ts', target: '../../ui/api.ts' })).toContain('is for the server');
    expect(violation({ file: 'http/ui/x.ts', target: '../../ui/cluster-view.ts' })).toBeUndefined();
    expect(violation({ file: 'apply/x.ts', target: '../ui/cluster-view.ts' })).toContain('is for the server');
  });
});
