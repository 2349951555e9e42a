import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { enableAuthentication, hasOpenPeerPort, passwordIn } from '#member/wiring/root-password.ts';
import { startMember } from '../../../overload/member.ts';
import { config } from '../../adapters/config/run.ts';
import { tempDir } from '../../../support/temp-dir.ts';

test('a slower member does not change the password with which another has enabled authentication', async () => {
  const dir = tempDir('quorate-password-');
  const { member, loop } = await startMember(512);
  const { auth, core } = member.server;
  const hasher = { hash: (password: string) => Promise.resolve(Buffer.from(password)) };
  const enable = (password: string, through = core): Promise<void> => {
    writeFileSync(join(dir, password), password);
    const server = { ...member.server, core: through };
    return enableAuthentication(server, hasher, join(dir, password), new AbortController().signal);
  };
  auth.addUser('root', Buffer.from('earlier'));
  const delayed = Object.create(core) as typeof core;
  delayed.propose = (caller, proposal) => enable('faster').then(() => core.propose(caller, proposal));

  await loop.until(enable('slower', delayed));
  expect(auth.enabled).toBe(true);
  expect(Buffer.from(auth.credentialsOf('root')!.passwordHash).toString()).toBe('faster');
});

test.each(['a b', 'a b\n', 'a b\n\n', 'a b\r\n\r\n', 'a b\r', '\ufeffa b\n', '\na b\n \n'])(
  'the file %j holds the visible password',
  (text) => expect(passwordIn(Buffer.from(text))).toBe('a b'),
);

test.each([
  ['secret \n', 'ends with a space'],
  ['  secret\n', 'begins with a space'],
  ['secret\t\n', 'U+0009'],
  ['secret\u00a0\n', 'U+00A0'],
  ['\u200bsecret\n', 'U+200B'],
  ['# root\nsecret\n', '2 lines of text'],
  [' \n', 'empty'],
])('the password file %j is refused', (text, cause) => {
  expect(() => passwordIn(Buffer.from(text))).toThrow(cause);
});

const TLS = '--peer-cert-file=c --peer-key-file=k --peer-trusted-ca-file=a --peer-client-cert-auth';

test.each([
  ['http://localhost:2380', false],
  ['http://0.0.0.0:2380', true],
  ['https://0.0.0.0:2380 --peer-auto-tls', true],
  [`http://0.0.0.0:2380 ${TLS}`, true],
  [`https://0.0.0.0:2380 ${TLS}`, false],
])('the peer port at %s is open: %s', (flags, isOpen) => {
  expect(hasOpenPeerPort(config(`--listen-peer-urls=${flags}`))).toBe(isOpen);
});
