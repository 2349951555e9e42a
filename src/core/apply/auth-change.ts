/** Describes what a request of the Auth service changes. */
import { EMPTY } from '../base/bytes.ts';
import { PermissionType } from '../gen/authpb.ts';
import type { AuthChange } from '../ports/auth-change.ts';
import type { Command } from './command.ts';

/** What the command changes if it takes effect, which `AuthStore.version` shows. undefined for all other commands. */
export function authChangeOf(command: Command): AuthChange | undefined {
  switch (command.kind) {
    case 'authEnable':
      return { action: 'auth-enabled' };
    case 'authDisable':
      return { action: 'auth-disabled' };
    case 'authUserAdd':
      return { action: 'user-added', user: command.request.name };
    case 'authUserDelete':
      return { action: 'user-deleted', user: command.request.name };
    case 'authUserChangePassword':
      return { action: 'password-changed', user: command.request.name };
    case 'authUserGrantRole':
      return { action: 'role-granted', user: command.request.user, role: command.request.role };
    case 'authUserRevokeRole':
      return { action: 'role-revoked', user: command.request.name, role: command.request.role };
    case 'authRoleAdd':
      return { action: 'role-added', role: command.request.name };
    case 'authRoleDelete':
      return { action: 'role-deleted', role: command.request.role };
    case 'authRoleGrantPermission': {
      const { permType = 0, key = EMPTY, rangeEnd = EMPTY } = command.request.perm ?? {};
      const permission = Object.entries(PermissionType).find(([, type]) => type === permType)?.[0] ?? String(permType);
      return { action: 'permission-granted', role: command.request.name, permission, range: { key, rangeEnd } };
    }
    case 'authRoleRevokePermission': {
      const { role, key, rangeEnd } = command.request;
      return { action: 'permission-revoked', role, range: { key, rangeEnd } };
    }
    default:
      return undefined;
  }
}
