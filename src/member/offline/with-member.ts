import { LocalMember } from '../wiring/local-member.ts';
import type { MemberDeps } from '../wiring/member-deps.ts';

/** Opens a member for `body`, and stops it afterwards. Rejects if its volume fills up: unlike a server, a command must not wait for space. */
export async function withMember<T>(deps: MemberDeps, body: (member: LocalMember) => Promise<T>): Promise<T> {
  const refused = Promise.withResolvers<never>();
  refused.promise.catch(() => {});
  const member = await LocalMember.open({ ...deps, onNoSpace: refused.reject });
  try {
    return await Promise.race([body(member), refused.promise]);
  } finally {
    await member.stop();
  }
}
