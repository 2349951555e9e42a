import { existsSync, globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PARTS } from '../../scripts/release-check/parts.ts';
import { chosenSuites, type Suite, SUITES } from '../suites.ts';

const cwd = join(import.meta.dirname, '../..');
const read = (path: string): string => readFileSync(join(cwd, path), 'utf8');
const filesOf = ({ include, exclude = [] }: Suite): string[] => globSync(include, { cwd, exclude });
const { scripts } = JSON.parse(read('package.json')) as { scripts: Record<string, string> };

/** The value that an npm script, or a shell script that it calls, gives to TEST_SUITE. */
function suiteOf(script: string): string | undefined {
  const command = scripts[script] ?? '';
  const called = command.split(' ').filter((word) => word.endsWith('.sh') && existsSync(join(cwd, word)));
  return script === 'test' ? 'short' : /TEST_SUITE=([\w-]+)/.exec([command, ...called.map(read)].join('\n'))?.[1];
}

/** The test files that no suite of these npm scripts includes. */
function omittedBy(names: readonly string[]): string[] {
  const suites = names.flatMap((name) => suiteOf(name) ?? []).flatMap((suite) => chosenSuites(suite, false));
  const files = suites.flatMap((name) => filesOf(SUITES[name]!));
  return globSync('{bench,scripts,src,test}/**/*.{test,spec}.*', { cwd }).filter((file) => !files.includes(file));
}

// A call with arguments may select only some files, so it does not count.
const IN_CI = Array.from(read('.ci/run').matchAll(/^ *step .* npm (?:run -s )?([\w:]+)$/gm), ([, name]) => name!);
const IN_RELEASE_CHECK = PARTS.flatMap(({ script }) => (script.length === 1 ? script : []));

test('every test file runs in the release check', () => {
  expect(omittedBy(IN_RELEASE_CHECK)).toEqual([]);
});

test('the parts of CI leave only control planes, Kind and systemd to the release check', () => {
  const groups = omittedBy(IN_CI).map((file) => /\.plane\.|^test\/(kind|systemd)\//.exec(file)?.[0] ?? file);
  expect(new Set(groups)).toEqual(new Set(['.plane.', 'test/kind/', 'test/systemd/']));
});

test('each entry of the extended suite names a file', () => {
  expect(
    chosenSuites('extended', false)
      .flatMap((name) => SUITES[name]!.include)
      .filter((pattern) => globSync(pattern, { cwd }).length === 0),
  ).toEqual([]);
});

test('only sweeps take samples, because the long suite completes no other file', () => {
  const files = globSync('test/**/*.test.ts', { cwd });
  const sampling = files.filter((file) =>
    /^import .*(sampleSize|sampleOf|SWEEP_STRIDE).*test-length/m.test(read(file)),
  );
  expect(sampling).toEqual(files.filter((file) => file.endsWith('.sweep.test.ts')));
});

test('no file that shares its process mocks a module, which an earlier file may have loaded', () => {
  const shared = Object.values(SUITES).filter(({ isolate }) => isolate === false);
  expect(shared.flatMap(filesOf).filter((file) => /^vi\.mock\(/m.test(read(file)))).toEqual([]);
});

test('the hosted workflow runs every part of CI', () => {
  const parts = Array.from(read('.ci/run').matchAll(/^part_(\w+)\(\)/gm), ([, name]) => name);
  expect(read('.github/workflows/ci.yaml')).toContain(`part: [${parts.join(', ')}]`);
});
