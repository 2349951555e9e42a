/** A caller's identity, and the auth store revision at which it was established. */
export interface AuthInfo {
  /** Empty for an anonymous caller, or for a certificate without a common name. */
  readonly username: string;
  /** The auth store's revision when the caller was authenticated; 0 if the caller was not. */
  readonly revision: number;
}

/** A caller without credentials, and every caller while auth is off. */
export const NOBODY: AuthInfo = { username: '', revision: 0 };

/** The user and the role that may do everything. */
export const ROOT = 'root';
