/** What a subcommand found, in the formats of etcd's tools (--write-out). */

export const WRITE_OUT = ['fields', 'json', 'protobuf', 'simple', 'table'] as const;
export type WriteOut = (typeof WRITE_OUT)[number];

/** cli-table3's time is quadratic in the rows, so a table is drawn in sections with the same column widths. */
const SECTION_ROWS = 32;
const JOINED_TOP = { 'top-left': '├', 'top-mid': '┼', 'top-right': '┤' };
const NO_BOTTOM = { bottom: '', 'bottom-left': '', 'bottom-mid': '', 'bottom-right': '' };

/** One output value, with its name in each format. */
export interface Fact {
  readonly json: string;
  readonly field: string;
  readonly column: string;
  readonly value: number;
  /** Human-readable form, if it differs from the number. */
  readonly text?: string;
}

/** The text, without the line end. */
export async function writeOut(facts: readonly Fact[], format: WriteOut): Promise<string> {
  const texts = facts.map(({ value, text }) => text ?? String(value));
  switch (format) {
    case 'simple':
      return texts.join(', ');
    case 'json':
      return JSON.stringify(Object.fromEntries(facts.map(({ json, value }) => [json, value])));
    case 'fields':
      return facts.map(({ field, value }) => `"${field}" : ${value}`).join('\n');
    case 'table':
      return table(
        facts.map(({ column }) => column.toUpperCase()),
        texts,
      );
    case 'protobuf':
      throw new Error('protobuf not supported as output format');
  }
}

function table(head: readonly string[], row: readonly string[]): Promise<string> {
  return textTable(head, [row]);
}

export async function textTable(head: readonly string[], rows: readonly (readonly string[])[]): Promise<string> {
  const { default: Table } = await import('cli-table3');
  const cells = [
    head.map((content) => ({ content, hAlign: 'center' as const })),
    ...rows.map((row) => row.map((content) => ({ content, hAlign: 'right' as const }))),
  ];
  const starts = [...cells.keys()].filter((at) => at % SECTION_ROWS === 0);
  const draw = (start: number, colWidths: number[]): { text: string; widths: readonly (number | null)[] } => {
    const chars = { ...(start > 0 && JOINED_TOP), ...(start !== starts.at(-1) && NO_BOTTOM) };
    const section = new Table({ style: { head: [], border: [] }, chars, colWidths });
    section.push(...cells.slice(start, start + SECTION_ROWS));
    return { text: section.toString(), widths: section.options.colWidths };
  };
  const measured = starts.map((start) => draw(start, []).widths);
  const widths = head.map((_, column) => Math.max(...measured.map((each) => each[column] ?? 0)));
  return starts.map((start) => draw(start, widths).text).join('\n');
}
