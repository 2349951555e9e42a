/** A change of users, roles or authentication, for the log and the audit. It never holds a password or its hash. */

export const AUTH_ACTIONS = [
  'auth-enabled',
  'auth-disabled',
  'user-added',
  'user-deleted',
  'password-changed',
  'role-granted',
  'role-revoked',
  'role-added',
  'role-deleted',
  'permission-granted',
  'permission-revoked',
] as const;
export type AuthAction = (typeof AUTH_ACTIONS)[number];

export interface AuthChange {
  readonly action: AuthAction;
  /** The user that was changed. */
  readonly user?: string;
  readonly role?: string;
  /** READ, WRITE or READWRITE. */
  readonly permission?: string;
  /** The keys of a permission. */
  readonly range?: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array };
}
