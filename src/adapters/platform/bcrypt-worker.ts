/** The entry point of a bcrypt thread, which runs one task at a time. */
import { hashSync } from 'bcryptjs';
import { serveCalls } from './worker-server.ts';

export interface BcryptApi {
  /** `salt` is a bcrypt salt or a complete hash. Anything after the salt is ignored. */
  readonly request: { readonly password: string; readonly salt: string };
  /** The hash, or undefined if the salt is invalid. */
  readonly result: string | undefined;
}

serveCalls<BcryptApi>(({ password, salt }) => {
  try {
    return hashSync(password, salt);
  } catch {
    return undefined;
  }
});
