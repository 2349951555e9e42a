/** Logs the changes of users, roles and authentication with etcd's messages. Every member logs each one as it applies it. */
import type { AuthAction, AuthChange } from '#core/ports/auth-change.ts';
import { keyText } from '#core/base/key-text.ts';
import type { Logger } from '#core/ports/logger.ts';

const MESSAGES: Readonly<Record<AuthAction, string>> = {
  'auth-enabled': 'enabled authentication',
  'auth-disabled': 'disabled authentication',
  'user-added': 'added a user',
  'user-deleted': 'deleted a user',
  'password-changed': 'changed a password of a user',
  'role-granted': 'granted a role to a user',
  'role-revoked': 'revoked a role from a user',
  'role-added': 'created a role',
  'role-deleted': 'deleted a role',
  'permission-granted': 'granted/updated a permission to a user',
  'permission-revoked': 'revoked a permission on range',
};

/** `by` is empty while authentication is off. `index` identifies the line of an entry that a restart applies again. */
export function logAuthChange(logger: Logger, change: AuthChange, by: string, index: number): void {
  const { action, user, role, permission, range } = change;
  logger.info(MESSAGES[action], {
    ...(user !== undefined && { 'user-name': user }),
    ...(role !== undefined && { 'role-name': role }),
    ...(permission !== undefined && { 'permission-name': permission }),
    ...(range !== undefined && { key: keyText(range.key), 'range-end': keyText(range.rangeEnd) }),
    ...(by !== '' && { by }),
    index,
  });
}
