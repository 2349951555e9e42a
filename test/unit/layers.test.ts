import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { describe, expect, test } from 'vitest';

/** A file imports only from its own top folder or from one further left. */
const TOP_FOLDERS = ['core', 'server', 'adapters', 'member', 'tools', 'entry'];
/** A file imports only from its own folder or from a lower level. */
const LEVELS: Record<string, number> = {
  'core/base': 0,
  'core/gen': 1,
  'core/ports': 1,
  'core/kubernetes': 1,
  'core/raft': 2,
  'core/mvcc': 2,
  'core/lease': 2,
  'core/watch': 3,
  'core/membership': 3,
  'core/auth': 3,
  'core/usage': 3,
  'core/apply': 4,
  server: 5,
  'tools/undo': 5,
  'tools/doctor': 5,
  'adapters/buffers': 5,
  'adapters/x509': 5,
  'tools/copy': 6,
  'adapters/backup': 6,
  'adapters/storage': 6,
  'adapters/peer': 6,
  'adapters/rpc': 6,
  'adapters/http': 6,
  'adapters/observability': 6,
  'adapters/platform': 6,
  'adapters/config': 6,
  'adapters/discovery': 6,
  'adapters/workers': 7,
  'member/migrate': 7,
  'member/snapshot': 8,
  'member/bootstrap': 9,
  'member/restore': 10,
  'member/wiring': 11,
  'member/offline': 12,
  'member/frontend': 12,
  'member/run-server.ts': 13,
  'tools/cluster': 13,
  'tools/cli': 14,
  entry: 15,
};
const PURE_LEVEL_MAX = 4;
/** What the core may import, because the results depend only on the arguments. */
const DETERMINISTIC: ReadonlySet<string> = new Set(['denque', 'lru-cache', 'node:zlib']);
/** Runs in a browser: it shares with the server only the formats of what they exchange, and the notation of keys. */
const BROWSER = 'ui';
const BROWSER_PACKAGES: ReadonlySet<string> = new Set(['diff', 'preact', 'preact/hooks', 'uplot']);
const EXCHANGED = 'ui/cluster-view.ts';
const SHARED_WITH_BROWSER: ReadonlySet<string> = new Set([
  'core/ports/usage-report.ts',
  'core/base/bytes.ts',
  'core/base/key-text.ts',
  'core/base/utf8.ts',
  'core/base/metric-names.ts',
  'core/base/metrics-text.ts',
  'core/base/refusal-reports.ts',
  'core/base/request-waits.ts',
  'core/base/self-check.ts',
]);
/** The files that call LMDB directly. */
const NATIVE_LMDB: ReadonlySet<string> = new Set([
  'adapters/storage/lmdb/native/addon.ts',
  'adapters/storage/lmdb/native/native.ts',
]);
/** import/export … from '…', import '…' and import('…'); statements start a line, as the formatter leaves them. */
const IMPORT =
  /^(?:import|export)\b[^'";]*\bfrom\s+['"]([^'"]+)['"]|^import\s+['"]([^'"]+)['"]|\bimport\(\s*['"]([^'"]+)['"]/gm;
const SRC = join(import.meta.dirname, '..', '..', 'src');

interface Import {
  readonly file: string;
  readonly target: string;
}

function folderOf(path: string): string {
  const [first = '', second] = path.split('/');
  return first === 'server' || first === 'entry' || first === BROWSER ? first : `${first}/${second}`;
}

function topOf(path: string): number {
  return TOP_FOLDERS.indexOf(path.split('/')[0] ?? '');
}

function levelOf(path: string): number {
  const folder = folderOf(path);
  const level = LEVELS[folder];
  if (level === undefined) throw new Error(`src/${path}: folder src/${folder} has no level`);
  return level;
}

function sourceFiles(): string[] {
  return readdirSync(SRC, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && /(?<!\.d)\.tsx?$/.test(entry.name))
    .map((entry) => relative(SRC, join(entry.parentPath, entry.name)));
}

function importsOf(file: string): Import[] {
  const text = readFileSync(join(SRC, file), 'utf8');
  const found = text.matchAll(IMPORT);
  return Array.from(found, (match) => ({ file, target: match[1] ?? match[2] ?? match[3] ?? '' }));
}

/** The target of an internal import, relative to src. Undefined for a package. */
function resolvedTarget({ file, target }: Import): string | undefined {
  if (target.startsWith('#')) return target.slice(1);
  return target.startsWith('.') ? relative(SRC, join(SRC, dirname(file), target)) : undefined;
}

/** Import cycles, each as a path that ends where it begins. */
function cycles(imports: ReadonlyMap<string, readonly string[]>): string[] {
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
  const resolved = resolvedTarget(found);
  if (resolved === undefined) {
    if (level <= PURE_LEVEL_MAX && !DETERMINISTIC.has(target))
      return `src/${file} imports ${target}: levels 0 to 4 import only ${[...DETERMINISTIC].join(', ')}`;
    return undefined;
  }
  if (resolved.startsWith('..')) return `src/${file} imports ${target}: outside of src`;
  if (NATIVE_LMDB.has(resolved) && !file.startsWith('adapters/storage/lmdb/'))
    return `src/${file} imports src/${resolved}: only src/adapters/storage/lmdb may`;
  if (folderOf(resolved) === folderOf(file)) return undefined;
  if (resolved.startsWith('tools/') && !file.startsWith('tools/') && file !== 'entry/main.ts')
    return `src/${file} imports src/${resolved}: only src/entry/main.ts may`;
  if (folderOf(resolved) === BROWSER) {
    if (resolved === EXCHANGED && level > PURE_LEVEL_MAX) return undefined;
    return `src/${file} imports src/${resolved}: only src/${EXCHANGED} is for the server`;
  }
  return levelOf(resolved) < level && topOf(resolved) <= topOf(file)
    ? undefined
    : `src/${file} imports src/${resolved}: not from a lower level`;
}

function browserViolation({ file, target }: Import): string | undefined {
  if (BROWSER_PACKAGES.has(target)) return undefined;
  const resolved = resolvedTarget({ file, target }) ?? '';
  if (SHARED_WITH_BROWSER.has(resolved)) return undefined;
  return folderOf(resolved) === BROWSER ? undefined : `src/${file} imports ${target}: it runs in a browser`;
}

describe('layers', () => {
  test('every import goes to a lower level or stays in its folder', () => {
    const files = sourceFiles();
    expect(files.length).toBeGreaterThan(5);
    expect(files.flatMap(importsOf).map(violation).filter(Boolean)).toEqual([]);
  });

  test('there are no import cycles, including type imports', () => {
    const targets = (file: string): string[] =>
      importsOf(file)
        .map(resolvedTarget)
        .filter((target) => target !== undefined);
    expect(cycles(new Map(sourceFiles().map((file) => [file, targets(file)])))).toEqual([]);
  });

  test('the cycle detection finds a cycle in a sample graph', () => {
    const imports = new Map([
      ['a', ['b', 'd']],
      ['b', ['c']],
      ['c', ['d', 'b']],
      ['d', []],
    ]);
    expect(cycles(imports)).toEqual(['b -> c -> b']);
  });

  test('the layer check reports an upward import, a Node import in the core, and LMDB outside its adapter', () => {
    expect(violation({ file: 'core/base/x.ts', target: '#core/mvcc/backend.ts' })).toContain('not from a lower level');
    expect(violation({ file: 'core/raft/x.ts', target: 'node:fs' })).toContain('levels 0 to 4');
    expect(violation({ file: 'member/wiring/x.ts', target: '#adapters/storage/lmdb/native/native.ts' })).toContain(
      'only src/adapters/storage/lmdb',
    );
    expect(violation({ file: 'entry/embedded-server.ts', target: '#tools/cli/health.ts' })).toContain(
      'only src/entry/main.ts',
    );
    expect(violation({ file: 'member/frontend/x.ts', target: '#tools/doctor/facts.ts' })).toContain(
      'only src/entry/main.ts',
    );
    expect(violation({ file: 'adapters/workers/x.ts', target: '#member/migrate/x.ts' })).toContain(
      'not from a lower level',
    );
    expect(violation({ file: 'server/x.ts', target: '#core/base/bytes.ts' })).toBeUndefined();
  });

  test('the layer check reports imports between browser and server code', () => {
    expect(violation({ file: 'ui/x.ts', target: '#core/base/wire.ts' })).toContain('runs in a browser');
    expect(violation({ file: 'ui/x.ts', target: 'node:fs' })).toContain('runs in a browser');
    expect(violation({ file: 'ui/x.ts', target: './api.ts' })).toBeUndefined();
    expect(violation({ file: 'adapters/http/ui/x.ts', target: '../../../ui/api.ts' })).toContain('is for the server');
    expect(violation({ file: 'adapters/http/ui/x.ts', target: '../../../ui/cluster-view.ts' })).toBeUndefined();
    expect(violation({ file: 'core/apply/x.ts', target: '../../ui/cluster-view.ts' })).toContain('is for the server');
  });
});
