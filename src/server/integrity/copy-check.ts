/** Makes a defragmentation depend on the verification of its copy. */
import { asError } from '#core/base/thrown.ts';
import type { CopyCheck } from '#core/mvcc/backend.ts';
import type { Verifier } from './verifier.ts';

export function copyCheck(verifier: Pick<Verifier, 'verifyFile'>): CopyCheck {
  const check = async (...[path, done, onAbort]: Parameters<CopyCheck>): Promise<void> => {
    const abort = new AbortController();
    onAbort?.(() => abort.abort());
    const failure = await verifier
      .verifyFile(path, abort.signal)
      .then((finding) => finding && new Error(`the copy failed its verification: ${finding.fault}`), asError);
    done(failure);
  };
  return (...args) => void check(...args);
}
