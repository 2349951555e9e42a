import { workerPartUrl } from './bundle-parts.ts';

/**
 * The entry point of a worker thread. `here`: import.meta.url of the source that starts it; `file`: relative to that source. In the
 * bundle, each such file is a part of the same name.
 */
export function workerUrl(here: string, file: string): URL {
  if (here.endsWith('.ts')) return new URL(file, here);
  return workerPartUrl(file.slice(file.lastIndexOf('/') + 1, -'.ts'.length));
}
