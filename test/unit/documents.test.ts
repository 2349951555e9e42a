/** Checks that the documents' links resolve, that the code cites pages that exist, and that the manual stays short. */
import { existsSync, globSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { countWords, parsePage, type Page } from '../support/markdown.ts';

const ROOT = join(import.meta.dirname, '../..');
const INDEX = 'docs/README.md';
const CITED_PAGE = String.raw`(?:docs/[\w/-]+|ARCHITECTURE|CHANGELOG|CONTRIBUTING)\.md`;
/** A page with an optional anchor, and the two ways to name a heading: `"Heading" in PAGE` and `PAGE, "Heading"`. */
const CITATION = new RegExp(
  String.raw`(?:"(?<before>[^"\n]+)" in )?(?<target>${CITED_PAGE}(?:#[\w-]+)?)(?:, "(?<after>[^"\n]+)")?`,
  'g',
);

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const find = (...patterns: string[]): string[] =>
  globSync(patterns, { cwd: ROOT, exclude: ['**/node_modules'] }).filter((path) => statSync(join(ROOT, path)).isFile());

const pages = new Map<string, Page>();

beforeAll(async () => {
  for (const path of find('*.md', '{bench,deploy,docs,proto,scripts,src,test}/**/*.md')) {
    pages.set(path, await parsePage(read(path)));
  }
}, 120_000);

/** The targets of a page's relative links, as paths from the repository's root with their anchors. */
function targetsOf(path: string): string[] {
  return (pages.get(path)?.links ?? [])
    .filter((link) => !/^[a-z]+:/.test(link))
    .map((link) => (link.startsWith('#') ? path + link : join(dirname(path), link)));
}

function resolves(target: string): boolean {
  const [path = '', anchor] = target.split('#').map(decodeURIComponent);
  return anchor === undefined ? existsSync(join(ROOT, path)) : pages.get(path)?.anchors.has(anchor) === true;
}

test('the page reader finds links, images and anchors, but none in code', async () => {
  const page = await parsePage(
    [
      "## The `--a-b` flag's use",
      '## Twice',
      '## Twice',
      '| a |\n| - |\n| [b](b.md#c) |',
      '![d](d.png) <img src="e.svg"> `[f](f.md)`',
      '```sh\n# comment [g](g.md)\n```',
    ].join('\n\n'),
  );
  expect(page.links).toEqual(['b.md#c', 'd.png', 'e.svg']);
  expect([...page.anchors]).toEqual(['the---a-b-flags-use', 'twice', 'twice-1']);
});

test('every relative link, image and anchor in a Markdown file resolves', () => {
  const links = [...pages.keys()].flatMap((path) => targetsOf(path).map((target) => ({ path, target })));
  expect(links.filter(({ target }) => !resolves(target)).map(({ path, target }) => `${path}: ${target}`)).toEqual([]);
  expect(links.length).toBeGreaterThan(300);
});

test('every page and heading that src and deploy cite exists', () => {
  const missing: string[] = [];
  let headings = 0;
  for (const path of find('{src,deploy}/**').filter((each) => !each.endsWith('.md'))) {
    // A citation may continue on the next line of a comment.
    const text = read(path).replaceAll(/\n *(?:\*|\/\/|#) /g, ' ');
    for (const { 0: citation, groups = {} } of text.matchAll(CITATION)) {
      const { target = '', before, after: heading = before } = groups;
      if (heading !== undefined) headings++;
      const hasHeading = heading === undefined || pages.get(target)?.headings.includes(heading) === true;
      if (!resolves(target) || !hasHeading) missing.push(`${path}: ${citation}`);
    }
  }
  expect(missing).toEqual([]);
  expect(headings).toBeGreaterThan(10);
});

test('the index links to every page of the manual, and to every internal page', () => {
  const listed = targetsOf(INDEX);
  expect(find('docs/*.md', 'docs/internals/*.md').filter((path) => !listed.includes(path))).toEqual([INDEX]);
});

describe('word limits', () => {
  /** The generated references grow with every flag and command, which must not shorten the other pages. */
  const isWritten = (text: string): boolean => !/^<!-- Generated from /m.test(text);

  test.each([
    ['docs/*.md', 27_500],
    ['docs/concepts.md', 600],
    ['docs/operations.md', 2400],
    ['docs/restore.md', 2400],
    ['README.md', 900],
    ['docs/tutorial.md', 700],
    ['ARCHITECTURE.md', 3000],
  ])('%s has fewer than %i words', (pattern, limit) => {
    const words = countWords(find(pattern).map(read).filter(isWritten).join('\n'));
    expect(words).toBeGreaterThan(0);
    expect(words).toBeLessThan(limit);
  });
});
