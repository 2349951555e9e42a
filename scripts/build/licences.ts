/** Collects the licences of the bundled packages, and of the add-ons whose binary packages include none. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const LICENCE_FILE = /^(licen[cs]e|copying)(\..*)?$/i;
const SEPARATOR = `\n\n${'-'.repeat(80)}\n\n`;

interface Manifest {
  readonly name?: string;
  readonly version?: string;
  readonly license?: string;
}

/** `inputs`: paths of bundled files, relative to `root`. */
export function licencesOf(root: string, inputs: Iterable<string>): string {
  const dirs = new Set<string>();
  for (const input of inputs) {
    const dir = /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/.exec(input)?.[0];
    if (dir !== undefined) dirs.add(dir);
  }
  /** Groups the packages by licence text. */
  const packagesOf = new Map<string, string[]>();
  for (const dir of [...dirs].sort()) {
    const { title, text } = licenceOf(join(root, dir));
    packagesOf.set(text, [...(packagesOf.get(text) ?? []), title]);
  }
  const own = readFileSync(join(import.meta.dirname, 'addon-licences.txt'), 'utf8').trim();
  const bundled = [...packagesOf].map(([text, titles]) => `${titles.join('\n')}\n\n${text}`.trim());
  return `${[own, ...bundled].join(SEPARATOR)}\n`;
}

function licenceOf(dir: string): { readonly title: string; readonly text: string } {
  const { name, version, license } = JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8')) as Manifest;
  const file = readdirSync(dir).find((entry) => LICENCE_FILE.test(entry));
  return {
    title: `${name} ${version}${license === undefined ? '' : `: ${license}`}`,
    // Some packages name their licence and leave its text out.
    text: file === undefined ? '' : readFileSync(join(dir, file), 'utf8').trim(),
  };
}
