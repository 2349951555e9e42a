/** Converts the example pods in deploy/kubernetes to container arguments. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseAllDocuments } from 'yaml';

interface StatefulSet {
  readonly kind: string;
  readonly spec: { readonly template: { readonly spec: { readonly containers: readonly { args: string[] }[] } } };
}

/** The manifests' security restrictions, except for the user, which the image sets. */
export const RESTRICTIONS: readonly string[] = [
  '--read-only',
  '--cap-drop=ALL',
  '--security-opt=no-new-privileges',
  '--memory=2g',
];

/** The command line of a pod of the file's StatefulSet, in the namespace `default`. */
export function podArguments(file: string, pod: string): string[] {
  const text = readFileSync(join(import.meta.dirname, '../../../deploy/kubernetes', file), 'utf8');
  const resources = parseAllDocuments(text).map((document) => document.toJS() as StatefulSet);
  const set = resources.find(({ kind }) => kind === 'StatefulSet');
  const args = set?.spec.template.spec.containers[0]?.args ?? [];
  // These containers have no API server; test/kind/chart.test.ts covers the flag.
  return args
    .filter((arg) => !arg.startsWith('--bootstrap-configmap='))
    .map((arg) => arg.replaceAll('$(POD_NAME)', pod).replaceAll('$(NAMESPACE)', 'default'));
}
