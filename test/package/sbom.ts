/** Compares an SBOM with the files beside it. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { type Component, readSbom } from '../../scripts/build/sbom.ts';

const REPO = join(import.meta.dirname, '../..');
/** A package's own source map may name a hidden folder of its build. */
const PACKAGE_DIR = /^.*node_modules\/(?:@[^/]+\/)?\w[^/]*/;
/** The map of @js-sdsl/ordered-map names this file for the helpers that its own build inlined. An import of tslib gets another. */
const INLINED = 'node_modules/tslib/tslib.es6.js';

const readJson = (...path: string[]): unknown => JSON.parse(readFileSync(join(...path), 'utf8'));
const idOf = ({ name, version }: Component): string => `${name} ${version}`;
const packageAt = (...dir: string[]): string => idOf(readJson(...dir, 'package.json') as Component);

/** `dir` holds the program. The source maps show what the bundler put into it. Returns the components. */
export function expectCompleteSbom(dir: string): Component[] {
  const components = readSbom(join(dir, 'quorate.cdx.json'));
  const sources = globSync('*.map', { cwd: dir }).flatMap(
    (map) => (readJson(dir, map) as { sources: string[] }).sources,
  );
  const bundledDirs = new Set(
    sources.filter((source) => source !== INLINED).flatMap((source) => PACKAGE_DIR.exec(source) ?? []),
  );
  expect(bundledDirs.size).toBeGreaterThan(80);
  const bundled = [...bundledDirs, 'node_modules/diff', 'node_modules/preact', 'node_modules/uplot'].map((each) =>
    packageAt(REPO, each),
  );
  const binaries = globSync('**/*.node', { cwd: dir }).map((file) =>
    file.includes('.file-lock.') ? packageAt(REPO, 'node_modules/fs-native-extensions') : packageAt(dir, file, '..'),
  );
  const described = components.filter(({ hashes, licenses }) => hashes && licenses).map(idOf);
  expect([...bundled, ...binaries].filter((id) => !described.includes(id))).toEqual([]);

  const required = components.filter(({ name, scope }) => /-(linux|darwin)-/.test(name) && scope === undefined);
  expect(required.map(idOf).filter((id) => !binaries.includes(id))).toEqual([]);

  const licences = readFileSync(join(dir, 'quorate.licences.txt'), 'utf8');
  const titles = [...bundled, ...binaries].map((id) => id.replace(/-linux-.*/, '-<system>'));
  expect(titles.filter((title) => !licences.includes(title))).toEqual([]);
  return components;
}
