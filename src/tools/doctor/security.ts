/** Checks of certificates and of access without credentials. */
import { DAY_MS, humanDuration } from '#core/base/human-duration.ts';
import {
  known,
  mayHaveAuth,
  Missing,
  type Certificate,
  type ClientPort,
  type ClusterFacts,
  type MemberFacts,
  type Observed,
  type PeerPort,
  type VisibleFlags,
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
import { startProblems } from './self-checks.ts';

const RENEWAL_MS = 30 * DAY_MS;
/** Short-lived certificates are usually renewed when a third of their lifetime is left. */
const RENEWAL_SHARE = 0.25;
const LOCAL_URL = /^(?:unixs?:|https?:\/\/(?:localhost|127(?:\.\d+){3}|\[::1\]):)/i;
const TLS_URL = /^(?:https|unixs):/i;

const NOT_REACHED = new Missing('not reached');
const REQUIRE_CREDENTIALS = 'set --client-cert-auth, or run `etcdctl auth enable`: see docs/security.md';
const RENEW = 'renew it: see "Renewal and revocation" in docs/security.md';
const PROTECT_PEERS = 'use https peer URLs with --peer-client-cert-auth: see docs/security.md';
const EXCLUDE_CLIENTS = 'set --peer-cert-usage=server, or --peer-cert-allowed-cn: see "Trust" in docs/security.md';

type Chain = Observed<readonly Certificate[]>;

export function checkCertificates(facts: ClusterFacts): Findings {
  const { nowMs, ownCertificate, strays, members } = facts;
  // An expired certificate may be the reason why an endpoint is unreachable.
  const others = [...strays, ...members.flatMap(({ deadUrls }) => deadUrls)]
    .filter(({ kind }) => kind !== 'foreign')
    .flatMap(({ url, certificates }) => (known(certificates) ?? []).map((each) => validity(each, nowMs, ` at ${url}`)));
  return [
    ...eachMember(facts, portsOf, (ports, { scrape }) => [
      ...startProblems(scrape, ['client-tls']),
      ...ports.flatMap(({ certificates }) => chainFindings(certificates, nowMs)),
    ]),
    ...others,
    ...(ownCertificate === undefined ? [] : [validity(ownCertificate, nowMs, ' in --cert')]),
    ...(facts.local?.clients ?? []).map(({ path, certificate, renewal }) =>
      certificate instanceof Missing
        ? note(`cannot read ${path}: ${certificate.reason}`, renewal)
        : validity(certificate, nowMs, ` of a client, in ${path},`, renewal),
    ),
  ];
}

export function checkPeerCertificates(facts: ClusterFacts): Findings {
  return eachMember(
    facts,
    // The certificate of a member that is down cannot be read either.
    ({ ports, peerPorts }) =>
      ports.length === 0 && peerPorts.every(({ certificates }) => (known(certificates) ?? []).length === 0)
        ? NOT_REACHED
        : peerPorts,
    (ports, { scrape }) => [
      ...startProblems(scrape, ['peer-tls', 'peer-handshake']),
      ...ports.flatMap(({ certificates }) => chainFindings(certificates, facts.nowMs)),
    ],
  );
}

function chainFindings(chain: Chain, nowMs: number): Finding[] {
  if (chain instanceof Missing) return [unknown(chain.reason, 'run doctor on a machine that can reach this port')];
  return chain.length === 0 ? [notApplicable('no TLS')] : chain.map((certificate) => validity(certificate, nowMs, ''));
}

function validity(
  { subject, validFromMs, validToMs }: Certificate,
  nowMs: number,
  where: string,
  next = RENEW,
): Finding {
  const name = `"${subject}"${where}`;
  const leftMs = validToMs - nowMs;
  if (leftMs < 0) return failure(`${name} expired ${humanDuration(-leftMs)} ago`, next);
  if (nowMs < validFromMs)
    return failure(`${name} becomes valid in ${humanDuration(validFromMs - nowMs)}`, 'check the clocks');
  const evidence = `${name} expires in ${humanDuration(leftMs)}`;
  return leftMs < Math.min(RENEWAL_MS, RENEWAL_SHARE * (validToMs - validFromMs))
    ? warning(evidence, next)
    : ok(evidence);
}

export function checkAuthentication(facts: ClusterFacts): Findings {
  const proxies = facts.strays
    .filter(({ kind, requires }) => kind === 'proxy' && requires === 'nothing')
    .map(({ url }) =>
      (LOCAL_URL.test(url) ? note : warning)(
        `${url} served a read without any credentials`,
        'make the proxy require certificates, or bind it to loopback',
      ),
    );
  const members = eachMember(facts, portsOf, (ports, { scrape, peerPorts }) => {
    const flags = known(scrape)?.flags ?? {};
    const findings = ports.map((port) => accessFinding(port, flags.listenClientUrls ?? []));
    const isProtected = ports.every(({ requires }) => requires !== 'nothing');
    const peers = peerPorts.flatMap((port) => [
      ...peerFindings(port, flags, isProtected),
      // Without authentication, a client's certificate gives full access anyway.
      ...(mayHaveAuth(facts) ? clientAsPeerFindings(port) : []),
    ]);
    // A login protects all listeners, but a certificate only those with TLS.
    if (ports.some(({ requires }) => requires === 'a login')) return [...findings, ...peers];
    const others = [...listenerFindings(ports, peerPorts, flags), ...peers];
    const isRefuted = others.some(({ status }) => status === 'warning');
    return [...findings.filter(({ status }) => status !== 'ok' || !isRefuted), ...others];
  });
  return [...members, ...proxies];
}

function peerFindings(
  { url, access }: PeerPort,
  { listenPeerUrls = [url] }: VisibleFlags,
  isProtected: boolean,
): Finding[] {
  const isLocal = listenPeerUrls.every((listener) => LOCAL_URL.test(listener));
  if (access === 'keys' && !isLocal)
    return [warning(`its peer port ${url} served a read without any credentials`, PROTECT_PEERS)];
  // The rest matters only if the client ports are closed.
  if (!isProtected || access === 'closed') return [];
  if (access instanceof Missing) return [note(`its peer port ${url} was not examined: ${access.reason}`)];
  if (access === 'keys') return [note('clients on the same machine can read from its peer port', PROTECT_PEERS)];
  return isLocal ? [] : [note(`any host that reaches ${url} can act as a peer`, PROTECT_PEERS)];
}

function clientAsPeerFindings({ url, admitsClient }: PeerPort): Finding[] {
  if (admitsClient === undefined) return [];
  if (admitsClient instanceof Missing)
    return [note(`its peer port ${url} was not tried with a client's certificate: ${admitsClient.reason}`)];
  if (!admitsClient) return [ok("the peer port rejects a client's certificate")];
  return [warning(`its peer port ${url} admits a client's certificate, and checks no permissions`, EXCLUDE_CLIENTS)];
}

/** Plaintext listeners that doctor did not contact, because no member advertises them. */
function listenerFindings(
  ports: readonly ClientPort[],
  peerPorts: readonly PeerPort[],
  flags: VisibleFlags,
): Finding[] {
  const plaintext = (urls: readonly string[] = []): string[] => urls.filter((url) => !TLS_URL.test(url));
  const judge = (url: string, ifPublic: typeof warning, next: string): Finding =>
    (LOCAL_URL.test(url) ? note : ifPublic)(`also listens on ${url}, without TLS`, next);
  const hasOnlyTls = ports.every(({ isTls }) => isTls);
  const findings = [
    ...plaintext(hasOnlyTls ? flags.listenClientUrls : []).map((url) =>
      judge(url, unknown, 'add that port to --endpoints'),
    ),
    ...plaintext(flags.gatewayUrls)
      .filter((url) => hasOnlyTls || !LOCAL_URL.test(url))
      .map((url) =>
        judge(url, warning, 'the JSON gateway serves all keys there: use https in --listen-client-http-urls'),
      ),
    ...plaintext(peerPorts.every(({ url }) => TLS_URL.test(url)) ? flags.listenPeerUrls : []).map((url) =>
      judge(url, warning, PROTECT_PEERS),
    ),
  ];
  if (!hasOnlyTls || flags.listenClientUrls !== undefined) return findings;
  return [...findings, note('its listeners are not visible, so only its known ports were examined')];
}

function accessFinding({ url, isTls, requires }: ClientPort, listeners: readonly string[]): Finding {
  if (requires instanceof Missing) return unknown(`${url}: ${requires.reason}`, 'run doctor again once it serves');
  if (requires === 'a login' && !isTls) return note('clients log in without TLS', 'see "TLS" in docs/security.md');
  if (requires !== 'nothing') return ok(`clients need ${requires}`);
  // The endpoint's own address proves nothing: a listener on 0.0.0.0 also accepts connections to 127.0.0.1.
  const candidates = listeners.filter((listener) => TLS_URL.test(listener) === isTls);
  if (candidates.length > 0 && candidates.every((listener) => LOCAL_URL.test(listener))) {
    return note('clients on the same machine need no credentials', REQUIRE_CREDENTIALS);
  }
  return warning(`${url} served a read without any credentials`, REQUIRE_CREDENTIALS);
}

function portsOf({ ports }: MemberFacts): Observed<readonly ClientPort[]> {
  return ports.length > 0 ? ports : NOT_REACHED;
}
