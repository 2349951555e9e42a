/** Checks of certificates and of access without credentials. */
import { DAY_MS, humanDuration } from '../base/human-duration.ts';
import {
  known,
  Missing,
  type Certificate,
  type ClientPort,
  type ClusterFacts,
  type MemberFacts,
  type Observed,
} from './facts.ts';
import {
  eachMember,
  failure,
  notApplicable,
  note,
  ok,
  unknown,
  warning,
  type Finding,
  type Findings,
} from './finding.ts';

const RENEWAL_MS = 30 * DAY_MS;
/** Short-lived certificates are usually renewed when a third of their lifetime is left. */
const RENEWAL_SHARE = 0.25;
const LOCAL_URL = /^(?:unixs?:|https?:\/\/(?:localhost|127(?:\.\d+){3}|\[::1\]):)/i;
const TLS_URL = /^(?:https|unixs):/i;

type Chain = Observed<readonly Certificate[]>;

export function checkCertificates(facts: ClusterFacts): Findings {
  const { nowMs, ownCertificate, strays, members } = facts;
  // An expired certificate may be the reason why an endpoint is unreachable.
  const others = [...strays, ...members.flatMap(({ deadUrls }) => deadUrls)]
    .filter(({ kind }) => kind !== 'foreign')
    .flatMap(({ url, certificates }) => (known(certificates) ?? []).map((each) => validity(each, nowMs, ` at ${url}`)));
  return [
    ...eachMember(facts, portsOf, (ports) => ports.flatMap(({ certificates }) => chainFindings(certificates, nowMs))),
    ...others,
    ...(ownCertificate === undefined ? [] : [validity(ownCertificate, nowMs, ' in --cert')]),
  ];
}

export function checkPeerCertificates(facts: ClusterFacts): Findings {
  return eachMember(
    facts,
    ({ peerCertificates }) => peerCertificates,
    (chains) => chains.flatMap((chain) => chainFindings(chain, facts.nowMs)),
  );
}

function chainFindings(chain: Chain, nowMs: number): Finding[] {
  if (chain instanceof Missing) return [unknown(chain.reason, 'run doctor on a machine that can reach this port')];
  return chain.length === 0 ? [notApplicable('no TLS')] : chain.map((certificate) => validity(certificate, nowMs, ''));
}

function validity({ subject, validFromMs, validToMs }: Certificate, nowMs: number, where: string): Finding {
  const name = `"${subject}"${where}`;
  const leftMs = validToMs - nowMs;
  const next = 'renew it: see "Renewal and revocation" in docs/security.md';
  if (leftMs < 0) return failure(`${name} expired ${humanDuration(-leftMs)} ago`, next);
  if (nowMs < validFromMs)
    return failure(`${name} becomes valid in ${humanDuration(validFromMs - nowMs)}`, 'check the clocks');
  const evidence = `${name} expires in ${humanDuration(leftMs)}`;
  return leftMs < Math.min(RENEWAL_MS, RENEWAL_SHARE * (validToMs - validFromMs))
    ? warning(evidence, next)
    : ok(evidence);
}

export function checkAuthentication(facts: ClusterFacts): Findings {
  return eachMember(facts, portsOf, (ports, { scrape }) => {
    const listeners = known(scrape)?.flags.listenClientUrls ?? [];
    const findings = ports.map((port) => accessFinding(port, listeners));
    // A login protects all listeners, but a certificate only those with TLS.
    if (ports.some(({ isTls, requires }) => !isTls || requires === 'a login')) return findings;
    return [...findings, ...listeners.filter((url) => !TLS_URL.test(url)).map(plaintextFinding)];
  });
}

function plaintextFinding(url: string): Finding {
  const evidence = `also listens on ${url}, without TLS`;
  return (LOCAL_URL.test(url) ? note : unknown)(evidence, 'add that port to --endpoints');
}

function accessFinding({ url, isTls, requires }: ClientPort, listeners: readonly string[]): Finding {
  if (requires instanceof Missing) return unknown(`${url}: ${requires.reason}`, 'run doctor again once it serves');
  if (requires === 'a login' && !isTls) return note('clients log in without TLS', 'see "TLS" in docs/security.md');
  if (requires !== 'nothing') return ok(`clients need ${requires}`);
  const next = 'set --client-cert-auth, or run `etcdctl auth enable`: see docs/security.md';
  // The endpoint's own address proves nothing: a listener on 0.0.0.0 also accepts connections to 127.0.0.1.
  const candidates = listeners.filter((listener) => TLS_URL.test(listener) === isTls);
  if (candidates.length > 0 && candidates.every((listener) => LOCAL_URL.test(listener))) {
    return note('clients on the same machine need no credentials', next);
  }
  return warning(`${url} served a read without any credentials`, next);
}

function portsOf({ ports }: MemberFacts): Observed<readonly ClientPort[]> {
  return ports.length > 0 ? ports : new Missing('not reached');
}
