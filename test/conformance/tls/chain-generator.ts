/** Generates chains by changing a valid one. It does not know which results are valid; etcd decides that. */
import { generateKeyPairSync } from 'node:crypto';
import { SeededRandom } from '#core/base/random.ts';
import {
  der,
  distinguishedName,
  type Draft,
  extension,
  hex,
  integer,
  issue,
  newKeys,
  oid,
  publicKeyInfo,
  rsaKeyWith,
  sequence,
  TRUE,
} from './chain-builder.ts';

export interface Chain {
  readonly title: string;
  /** PEM. `cert` includes the intermediate CAs. */
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

interface Drafts {
  readonly trusted: Draft[];
  /** The leaf is first. */
  readonly sent: Draft[];
}

type Change = (draft: Draft, all: Drafts) => unknown;

const set =
  (fields: Partial<Draft>): Change =>
  (draft) =>
    Object.assign(draft, fields);
const extend =
  (id: string, value: Buffer | undefined, isCritical = false): Change =>
  (draft) =>
    (draft.extensions[id] = value && extension(id, value, isCritical));
const basic = (...fields: Buffer[]): Change => extend('551d13', sequence(...fields), true);
const usages = (...ids: string[]): Change => extend('551d25', sequence(...ids.map(oid)));
/** Every leaf is valid for 127.0.0.1, so that it can be a server's too. */
const names = (...more: Buffer[]): Change => extend('551d11', sequence(der(0x87, hex('7f000001')), ...more));
const constrain = (tag: number, name: Buffer, isCritical = true): Change =>
  extend('551d1e', sequence(der(tag, sequence(name))), isCritical);
const policies = (...ids: string[]): Change => extend('551d20', sequence(...ids.map((id) => sequence(oid(id)))));
const rsa = (modulusLength: number): Change => set({ keys: generateKeyPairSync('rsa', { modulusLength }) });
const RSA = rsa(1024);

/** Puts a changed copy of a certificate before the other CAs of its list. */
const twin =
  (change: Change): Change =>
  (draft, all) => {
    const copy = { ...draft, serial: 2, extensions: { ...draft.extensions } };
    change(copy, all);
    return all.trusted.includes(draft) ? all.trusted.unshift(copy) : all.sent.splice(1, 0, copy);
  };
const pss =
  (saltBytes: number): Change =>
  (draft, all) => [RSA(draft.issuer ?? draft, all), (draft.saltBytes = saltBytes)];

const STRUCTURE: Record<string, Change> = {
  expired: set({ days: [-2, -1] }),
  'not yet valid': set({ days: [1, 2] }),
  'forged signature': (draft) => (draft.issuer = { ...(draft.issuer ?? draft), keys: newKeys() }),
  'self-signed': (draft) => delete draft.issuer,
  "its issuer's name": (draft) => (draft.name = (draft.issuer ?? draft).name),
  'issuer in another string type': set({ issuerTag: 0x13 }),
  'negative serial number': set({ serial: 0x80 }),
  'SHA-1': set({ hash: 'sha1' }),
  'SHA-224': set({ hash: 'sha224' }),
  'SHA-384': set({ hash: 'sha384' }),
  'RSA-PSS': pss(32),
  'RSA-PSS with a short salt': pss(16),
  'RSA 1024': RSA,
  'RSA 768': rsa(768),
  Ed25519: set({ keys: generateKeyPairSync('ed25519') }),
  'P-384': set({ keys: newKeys('P-384') }),
  'version 1': (draft, { sent }) => draft !== sent[0] && (draft.extensions = {}),
  'no basic constraints': extend('551d13', undefined),
  'no CA': basic(),
  'path length 0': basic(TRUE, integer(0)),
  'path length 1': basic(TRUE, integer(1)),
  'only for signatures': extend('551d0f', hex('03020780'), true),
  'for certificates too': extend('551d0f', hex('03020284'), true),
  'for any usage': usages('551d2500'),
  'for clients and servers': usages('2b06010505070301', '2b06010505070302'),
  'for code signing': usages('2b06010505070303'),
  'unknown extension': extend('2a0304', der(5)),
  'unknown critical extension': extend('2a0304', der(5), true),
  'critical Netscape type': extend('6086480186f8420101', hex('030202c4'), true),
  'no key identifier': extend('551d0e', undefined),
  "another issuer's key identifier": extend('551d23', sequence(der(0x80, 'other'))),
  "another issuer's serial number": extend('551d23', sequence(integer(9, 0x82))),
  'a namesake with another key': twin((copy) => (copy.keys = newKeys())),
  'an expired copy': twin(set({ days: [-2, -1] })),
  'a copy for code signing': twin(usages('2b06010505070303')),
  'a copy from an unknown CA': twin((copy) => (copy.issuer = { name: 'unknown', keys: newKeys(), extensions: {} })),
  'a loop': twin((copy, { sent }) => (copy.issuer = sent[1] ?? copy)),
  trusted: (draft, { trusted }) => trusted.push(draft),
  sent: (draft, { sent }) => sent.push(draft),
  'not sent': (draft, { sent }) => sent.indexOf(draft) > 0 && sent.splice(sent.indexOf(draft), 1),
  'sent instead of trusted': (_, { trusted, sent }) => sent.push(...trusted.splice(0)),
};

/** etcd does not start with one of these in its CA file. */
const MALFORMED: Record<string, Change> = {
  'repeated extension': ({ extensions }) => (extensions['again'] = extensions['551d0e']),
  'critical key identifier': extend('551d0e', der(4, 'id'), true),
  'short address': names(der(0x87, hex('7f00'))),
  'empty constraints': extend('551d1e', sequence()),
  'mask with a gap': constrain(0xa0, der(0x87, hex('7f000000ff00ff00'))),
};

const unused = (publicKey: Buffer): Change => twin(set({ name: 'unused', publicKey }));
const KEYS: Record<string, Change> = {
  'explicit curve': set({ keys: generateKeyPairSync('ec', { namedCurve: 'P-256', paramEncoding: 'explicit' }) }),
  'compressed point': (draft) => {
    const point = draft.keys.publicKey.export({ type: 'spki', format: 'der' }).subarray(-64);
    const compressed = Buffer.of(2 + (point[63]! & 1), ...point.subarray(0, 32));
    draft.publicKey = publicKeyInfo([oid('2a8648ce3d0201'), oid('2a8648ce3d030107')], compressed);
  },
  'an unused CA with an exponent of 8 bytes': unused(rsaKeyWith(Buffer.alloc(8, 0x7f))),
  'an unused CA with an exponent of 9 bytes': unused(rsaKeyWith(Buffer.alloc(9, 0x7f))),
};

/** For each kind of name: its tag, constraints and names. */
const NAMES: readonly (readonly [number, readonly string[], readonly string[]])[] = [
  [0x82, ['a.test', '.a.test', 'B.a.test', ''], ['a.test', 'b.A.test', 'ba.test', '*.a.test', 'b..a.test']],
  [0x81, ['a.test', 'me@a.test'], ['me@A.test', 'you@a.test', 'me@b.a.test', 'me']],
  [
    0x86,
    ['a.test', '.a.test'],
    ['spiffe://a.test/x', 'https://a.test@b.test', 'https://b.a.test:1', 'urn:a', 'https://127.0.0.1'],
  ],
  [
    0x87,
    ['7f000000ff000000', '0a000000fffffffe', '00'.repeat(32)],
    ['7f000002', '0a000001', '0a000002', '01'.repeat(16)],
  ],
];

const POLICIES: Record<string, Change> = {
  'policy 1': policies('2a01'),
  'policy 2': policies('2a02'),
  'any policy': policies('551d2000'),
  'no policy': extend('551d20', undefined),
  'maps 1 to 2': extend('551d21', sequence(sequence(oid('2a01'), oid('2a02'))), true),
  'requires a policy': extend('551d24', sequence(integer(0, 0x80)), true),
  'requires a policy after 2': extend('551d24', sequence(integer(2, 0x80))),
  'requires a policy after 3': extend('551d24', sequence(integer(3, 0x80))),
  'inhibits mappings': extend('551d24', sequence(integer(0, 0x80), integer(0, 0x81))),
  'inhibits any policy': extend('551d36', integer(0), true),
};

/** A change of the certificate at a position. The leaf is at 0. */
type Step = readonly [position: number, title: string, change: Change | undefined];

/** The number keeps the names of different chains apart, so that one CA file can serve all. */
function build(number: number, length: number, steps: readonly Step[]): Chain {
  const path: Draft[] = [];
  for (let at = length - 1; at >= 0; at--) {
    const extensions = { '551d0e': extension('551d0e', der(4, `id${at}`)) };
    path.unshift({ name: `${number}.${at}`, keys: newKeys(), extensions, ...(path[0] && { issuer: path[0] }) });
  }
  const all = { trusted: path.slice(-1), sent: path.slice(0, -1) };
  for (const [at, draft] of path.entries()) (at === 0 ? names() : basic(TRUE))(draft, all);
  for (const [at, , change] of steps) change!(path[at]!, all);
  const pems = new Map([...all.trusted, ...all.sent].map((draft) => [draft, issue(draft)]));
  return {
    title: `${length} certificates; ${steps.map(([at, title]) => `${at}: ${title}`).join('; ')}`,
    ca: all.trusted.map((draft) => pems.get(draft)).join(''),
    cert: all.sent.map((draft) => pems.get(draft)).join(''),
    key: path[0]!.keys.privateKey.export({ type: 'pkcs8', format: 'pem' }),
  };
}

function* constraintSteps(): Generator<Step[]> {
  for (const [verb, subtree] of [
    ['permits', 0xa0],
    ['excludes', 0xa1],
  ] as const) {
    for (const [tag, constraints, values] of NAMES) {
      const name = (text: string): Buffer => der(tag, tag === 0x87 ? hex(text) : text);
      for (const [at, constraint] of constraints.entries()) {
        const step: Step = [2 - (at % 2), `${verb} ${constraint}`, constrain(subtree, name(constraint))];
        for (const value of values) yield [step, [0, value, names(name(value))]];
        yield [step, [1, values[0]!, names(name(values[0]!))]];
      }
    }
    for (const isCritical of [true, false]) {
      yield [
        [
          1,
          `${verb} a subject, critical: ${isCritical}`,
          constrain(subtree, der(0xa4, distinguishedName('x')), isCritical),
        ],
      ];
    }
  }
}

/** Each change at each position, and then `mixes` random combinations each of structural and of policy changes. */
export function generateChains(seed: number, mixes: number): Chain[] {
  const random = new SeededRandom(seed);
  const chains: Chain[] = [];
  const add = (length: number, steps: readonly Step[]): void => void chains.push(build(chains.length, length, steps));
  const draw = (changes: Record<string, Change>, length: number, count: number): Step[] => {
    const entries = Object.entries(changes);
    return Array.from({ length: count }, () => [random.below(length), ...entries[random.below(entries.length)]!]);
  };
  for (const entry of Object.entries(STRUCTURE)) for (const at of [0, 1, 2]) add(3, [[at, ...entry]]);
  for (const entry of Object.entries({ ...MALFORMED, ...KEYS })) add(3, [[1, ...entry]]);
  for (const steps of constraintSteps()) add(3, steps);
  const policy = (at: number, title: string): Step => [at, title, POLICIES[title]];
  const required = [
    policy(0, 'policy 1'),
    policy(1, 'any policy'),
    policy(2, 'policy 1'),
    policy(2, 'requires a policy'),
  ];
  for (let mix = 0; mix < mixes; mix++) {
    const length = 2 + random.below(3);
    add(length, draw(STRUCTURE, length, 3));
    add(4, [...required, ...draw(POLICIES, 3, 3)]);
  }
  return chains;
}
