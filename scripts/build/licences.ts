/** Collects the licences of the bundled packages, and of the add-ons whose binary packages include none. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const LICENCE_FILE = /^(licen[cs]e|copying|(copyright)?notice)([.-].*)?$/i;
const SEPARATOR = `\n\n${'-'.repeat(80)}\n\n`;

interface Manifest {
  readonly name?: string;
  readonly version?: string;
  readonly license?: string;
}

/** The folders of the packages that hold these files. */
export function packageDirs(inputs: Iterable<string>): string[] {
  const dirs = new Set<string>();
  for (const input of inputs) {
    const dir = /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/.exec(input)?.[0];
    if (dir !== undefined) dirs.add(dir);
  }
  return [...dirs].sort();
}

/** `dirs`: the folders of the bundled packages, relative to `root`. */
export function licencesOf(root: string, dirs: readonly string[]): string {
  /** Groups the packages by licence text. */
  const packagesOf = new Map<string, string[]>();
  for (const dir of dirs) {
    const { title, text } = licenceOf(join(root, dir));
    packagesOf.set(text, [...(packagesOf.get(text) ?? []), title]);
  }
  const own = readFileSync(join(import.meta.dirname, 'addon-licences.txt'), 'utf8').trim();
  const bundled = [...packagesOf].map(([text, titles]) => `${titles.join('\n')}\n\n${text}`.trim());
  return `${[own, ...bundled].join(SEPARATOR)}\n`;
}

function licenceOf(dir: string): { readonly title: string; readonly text: string } {
  const { name, version, license } = JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8')) as Manifest;
  const files = readdirSync(dir).filter((entry) => LICENCE_FILE.test(entry));
  return {
    title: `${name} ${version}${license === undefined ? '' : `: ${license}`}`,
    // Some packages name their licence and leave its text out.
    text: files
      .sort()
      .map((file) => readFileSync(join(dir, file), 'utf8').trim())
      .join('\n\n'),
  };
}
