/**
 * `certs rotate-ca`: replaces the CA in three phases. Each runs on all machines before the next begins.
 *
 * 1. `trust` adds the new CA to the trusted ones.
 * 2. `sign` renews this machine's certificates with it, once every member accepts them.
 * 3. `finish` drops the old CA, once every member presents a certificate of the new one.
 */
import { statSync } from 'node:fs';
import { basename } from 'node:path';
import { DAY_MS } from '#core/base/human-duration.ts';
import { messageOf } from '#core/base/thrown.ts';
import { privateKeyText, readPrivateKey } from '#adapters/x509/pem.ts';
import { Authority, certificatesIn, isSameKey, newKey } from './authority.ts';
import { listCertificates, readCa, renewalSteps } from './certs.ts';
import { requireInstalled } from './config-file.ts';
import { asidePath, PUBLIC, readText, replaceFile, SECRET, writeFile } from './files.ts';
import { pairOf } from './host.ts';
import { briefly, retry, runSteps, type Context, type Step } from './steps.ts';
import { labelOf } from './view.ts';

export const PHASES = ['trust', 'sign', 'finish'] as const;
export type Phase = (typeof PHASES)[number];

/** `pem` holds the new CA's certificate and key. */
export async function rotateCa(context: Context, phase: Phase, pem: string): Promise<void> {
  const { layout } = context.host;
  const key = keyIn(pem);
  const next = new Authority(pem, key);
  const newCa = next.certificate.toString();
  const trusted = certificatesIn(readCa(layout));
  const isTrusted = trusted.some(({ raw }) => raw.equals(next.certificate.raw));
  if (phase !== 'trust' && !isTrusted)
    throw new Error('this machine does not trust the new CA: run --phase trust first');
  checkClients(context, phase, next);
  const trust = (bundle: string): void =>
    replaceFile(layout.caCertificates, bundle, PUBLIC, statSync(layout.caCertificates));
  const oldKey = readText(layout.caKey);
  const installKey = (): void => {
    if (oldKey !== undefined && isSameKey(oldKey, key)) return;
    if (oldKey !== undefined) writeFile(asidePath(layout.caKey), oldKey, SECRET);
    writeFile(layout.caKey, key, SECRET);
  };
  // An expired CA leaves no working connection to protect, and none to check with. The new CA signs only after a check.
  const [peer] = certificatesIn(readText(pairOf(layout, 'peer').cert) ?? '');
  const hasExpired = trusted
    .filter(({ publicKey }) => peer?.verify(publicKey) ?? true)
    .every(({ raw, validToDate }) => raw.equals(next.certificate.raw) || validToDate < new Date());
  const check = (name: string, ca: string, earlier: Phase): Step[] =>
    hasExpired && phase === 'sign' ? [] : [{ name, run: () => checkMembers(context, next, ca, earlier) }];
  const steps: Record<Phase, () => Step[]> = {
    trust: () => [{ name: 'Trust the new CA', run: () => trust([...trusted, ...(isTrusted ? [] : [newCa])].join('')) }],
    sign: () => [
      ...check('Check that every member trusts the new CA', readCa(layout), 'trust'),
      { name: "Install the new CA's key, and keep the old one", run: installKey },
      ...renewalSteps(layout, false),
    ],
    finish: () => [
      ...check('Check that every member uses the new CA', newCa, 'sign'),
      { name: 'Stop trusting the old CA', run: () => trust(newCa) },
    ],
  };
  await runSteps(context, `Rotating to the CA ${next.certificate.subject}: phase ${phase}.`, steps[phase]());
}

function keyIn(pem: string): string {
  try {
    return privateKeyText(readPrivateKey(pem));
  } catch (error) {
    const advice = 'the file must hold a CA and its key: create it with `quorate certs new-ca`';
    throw new Error(`${advice} (${messageOf(error)})`, { cause: error });
  }
}

/** This machine knows only the clients whose certificates it has issued. */
function checkClients({ host: { layout }, report }: Context, phase: Phase, next: Authority): void {
  const names = listCertificates(layout)
    .filter(({ kind, state }) => kind === 'client' && state !== 'expired' && state !== 'untrusted')
    .filter(({ path }) => certificatesIn(readText(path) ?? '')[0]?.verify(next.certificate.publicKey) === false)
    .map(({ path }) => basename(path, '.crt'))
    .join(', ');
  if (names === '') return;
  if (phase === 'finish') {
    throw new Error(
      `this phase would lock out the clients ${names}: run \`quorate certs issue\` for each, and copy the result. ` +
        `If a client is retired, or got its new certificate elsewhere, delete its file from ${layout.clientsDir}`,
    );
  }
  report.warn(`the clients ${names} need the new ca.crt before --phase sign, and new certificates after it`);
}

/** Connects to both ports of every member with a certificate of the new CA, and trusts only `ca`. */
async function checkMembers(context: Context, next: Authority, ca: string, earlier: Phase): Promise<void> {
  const key = newKey();
  // A peer port accepts a certificate without names from any address.
  const cert = await next.issue({ commonName: 'root', hosts: [], usages: ['server', 'client'] }, key, DAY_MS);
  const api = context.connect({ ca, cert, key });
  const { clientUrl } = requireInstalled(context.host.layout);
  await retry(briefly(context), async () => {
    const { members, hasQuorum } = await api.observe([clientUrl]);
    for (const member of members) {
      if (member.state === undefined) throw new Error(`${labelOf(member)}: ${member.problem}`);
      for (const url of member.peerUrls) await api.reachPeer(url);
    }
    if (!hasQuorum) throw new Error('the cluster has no quorum');
  }).catch((error: unknown) => {
    throw new Error(`every member must run, and have completed --phase ${earlier}; ${messageOf(error)}`);
  });
}
