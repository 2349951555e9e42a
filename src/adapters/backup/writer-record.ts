/**
 * Which member wrote a generation in a term, as the name of an empty object. Earlier releases ignore it.
 *
 *     g00000003-1f9c02ab-plain/writer-<term>-<member ID>
 */
import { generationText, parseGeneration, type GenerationName } from './names.ts';

export interface WriterRecord {
  readonly term: number;
  /** Hexadecimal. */
  readonly memberId: string;
}

export function writerRecordText(generation: GenerationName, { term, memberId }: WriterRecord): string {
  return `${generationText(generation)}/writer-${term}-${memberId}`;
}

export function parseWriterRecord(name: string): { generation: GenerationName; writer: WriterRecord } | undefined {
  const [, folder = '', term, memberId = ''] = /^([^/]+)\/writer-(\d{1,16})-([0-9a-f]{1,16})$/.exec(name) ?? [];
  const generation = parseGeneration(folder);
  return generation && { generation, writer: { term: Number(term), memberId } };
}
