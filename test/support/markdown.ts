/** Reads the links and headings of a Markdown page as GitHub renders them. Code blocks and code spans hold neither. */
import type { ParserOptions } from 'prettier';
import { parsers } from 'prettier/plugins/markdown';

interface MarkdownNode {
  readonly type: string;
  readonly value?: string;
  readonly url?: string;
  readonly children?: readonly MarkdownNode[];
}

export interface Page {
  /** The targets of links and images, as written. */
  readonly links: readonly string[];
  readonly headings: readonly string[];
  readonly anchors: ReadonlySet<string>;
}

export async function parsePage(markdown: string): Promise<Page> {
  const nodes = descendants((await parsers.markdown.parse(markdown, {} as ParserOptions)) as MarkdownNode);
  const html = nodes.flatMap(({ type, value = '' }) => (type === 'html' ? [value] : [])).join('\n');
  const attributes = (pattern: RegExp): string[] => Array.from(html.matchAll(pattern), ([, value = '']) => value);
  const headings = nodes.filter(({ type }) => type === 'heading').map(textOf);
  const anchors = new Set(attributes(/\b(?:id|name)="([^"]+)"/g));
  for (const heading of headings) {
    const slug = heading
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}_ -]/gu, '')
      .replaceAll(' ', '-');
    let anchor = slug;
    for (let repeat = 1; anchors.has(anchor); repeat++) anchor = `${slug}-${repeat}`;
    anchors.add(anchor);
  }
  const links = [...nodes.flatMap(({ url }) => url ?? []), ...attributes(/\b(?:href|src|srcset)="([^"]+)"/g)];
  return { links, headings, anchors };
}

/** A word is a token with a letter or a digit. Code counts, and the rules of a table do not. */
export function countWords(markdown: string): number {
  return markdown.split(/\s+/).filter((token) => /[\p{L}\p{N}]/u.test(token)).length;
}

function descendants(node: MarkdownNode): MarkdownNode[] {
  return [node, ...(node.children ?? []).flatMap(descendants)];
}

function textOf(node: MarkdownNode): string {
  return node.value ?? (node.children ?? []).map(textOf).join('');
}
