/** Makes a defragmentation depend on the verification of its copy. */
import { asError } from '#core/base/thrown.ts';
import type { CopyCheck } from '#core/mvcc/backend.ts';
import type { Verifier } from './verifier.ts';

export function copyCheck(verifier: Pick<Verifier, 'verifyFile'>): CopyCheck {
  const check = async (...[path, done]: Parameters<CopyCheck>): Promise<void> => {
    const failure = await verifier
      .verifyFile(path)
      .then((finding) => finding && new Error(`the copy failed its verification: ${finding.fault}`), asError);
    done(failure);
  };
  return (path, done) => void check(path, done);
}
