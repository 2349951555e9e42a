/** What the generators of the manual's reference pages share. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { format, resolveConfig } from 'prettier';

/** Writes docs/`name`. With --check it writes nothing, and sets the exit code if the page is stale. */
export async function writePage(name: string, markdown: string): Promise<void> {
  const file = join(import.meta.dirname, '..', 'docs', name);
  const wanted = await format(markdown, { ...(await resolveConfig(file)), parser: 'markdown' });
  if (!process.argv.includes('--check')) {
    writeFileSync(file, wanted);
  } else if (!existsSync(file) || readFileSync(file, 'utf8') !== wanted) {
    console.error(`docs/${name} is stale; run: node scripts/gen-flags-doc.ts`);
    process.exitCode = 1;
  }
}

export function code(text: string): string {
  return text === '' ? '' : `\`${text}\``;
}

/** Omits empty columns, so a table without rows is empty text. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  if (rows.length === 0) return '';
  const isUsed = head.map((_, column) => rows.some((cells) => cells[column] !== ''));
  const line = (cells: readonly string[]): string => {
    const shown = cells.filter((_, column) => isUsed[column]).map((cell) => cell.replaceAll('|', '\\|'));
    return `| ${shown.join(' | ')} |\n`;
  };
  return [head, head.map(() => '---'), ...rows].map(line).join('');
}
