/**
 * What a restored cluster began from. A restore leaves this text in a marker file, and the writer stores it as the name
 * of an empty object. Earlier releases ignore both.
 *
 *     g00000003-1f9c02ab-plain/origin-<cluster tag>-<revision>-<last revision>
 */
import { parseGeneration, type GenerationName } from './names.ts';

export interface Origin {
  /** Of the replaced cluster, as in the names of its generations. */
  readonly clusterTag: string;
  /** The restored revision, before it was raised. */
  readonly revision: number;
  /** The replaced cluster's last known revision. The operator gave up the writes up to it, and no later ones. */
  readonly lastRevision: number;
}

export function originText({ clusterTag, revision, lastRevision }: Origin): string {
  return `origin-${clusterTag}-${revision}-${lastRevision}`;
}

/** undefined for any other text. */
export function parseOrigin(text: string): Origin | undefined {
  const [, clusterTag, revision, last] = /^origin-([0-9a-f]{4})-(\d{1,16})-(\d{1,16})$/.exec(text) ?? [];
  return clusterTag === undefined ? undefined : { clusterTag, revision: Number(revision), lastRevision: Number(last) };
}

export function parseOriginRecord(name: string): { generation: GenerationName; origin: Origin } | undefined {
  const [folder = '', ...rest] = name.split('/');
  const [generation, origin] = [parseGeneration(folder), parseOrigin(rest.join('/'))];
  return generation && origin && { generation, origin };
}
