/** The checks as pure functions of facts. test/doctor runs them against real clusters. */
import { describe, expect, test } from 'vitest';
import { parseMetrics } from '#core/base/metrics-text.ts';
import { reportText } from '#tools/cli/doctor/report-text.ts';
import { runChecks, type CheckName } from '#tools/doctor/checks.ts';
import {
  Missing,
  type ClusterFacts,
  type MemberFacts,
  type ReportedState,
  type VisibleFlags,
} from '#tools/doctor/facts.ts';

const NAMES = ['a', 'b', 'c'];
const SYNCS = 'etcd_disk_wal_fsync_duration_seconds';
const GONE = new Missing('connection refused');

/** By series. undefined removes one. */
type Series = Readonly<Record<string, number | undefined>>;

interface Change extends Partial<MemberFacts> {
  readonly series?: Series;
  /** How the first scrape differs from the last. */
  readonly before?: Series;
  readonly flags?: VisibleFlags;
}

const link = (name: string): string => `etcd_network_active_peers{Remote="${name}"}`;
const age = (check: string): string => `quorate_self_check_age_seconds{check="${check}"}`;
const problem = (check: string, name: string): Series => ({
  [`quorate_self_check_problem{check="${check}",problem="${name}"}`]: 1,
});
const INFO = 'quorate_backup_info{key="k1",generation="g1"}';
const RELEASE = 'quorate_build_info{version="9.0.0"}';

function syncs(fast: number, slow: number): Series {
  return {
    [`${SYNCS}_bucket{le="0.256"}`]: fast,
    [`${SYNCS}_bucket{le="+Inf"}`]: fast + slow,
    [`${SYNCS}_sum`]: slow / 2,
  };
}

function metricsOf(series: Series) {
  return parseMetrics(
    Object.entries(series)
      .map(([name, value]) => (value === undefined ? '' : `${name} ${value}`))
      .join('\n'),
  );
}

/** A healthy quorate member. `a` leads. */
function member(name: string, { series, before, flags, ...facts }: Change = {}): MemberFacts {
  const isLeader = name === 'a';
  const last = {
    nodejs_heap_size_used_bytes: 1,
    quorate_repair_pending: 0,
    quorate_backup_is_writer: Number(isLeader),
    quorate_backup_snapshot_timestamp_seconds: Number(isLeader),
    ...Object.fromEntries([RELEASE, INFO, age('start'), age('backup'), ...NAMES.map(link)].map((each) => [each, 1])),
    ...syncs(3000, 0),
    ...series,
  };
  const url = `https://${name}:2379`;
  const sizes = { fileBytes: 1, usedBytes: 1, quotaBytes: 100 };
  return {
    id: name,
    name,
    isLearner: false,
    hasStarted: true,
    ports: [{ url, isTls: true, readError: undefined, requires: 'a client certificate', certificates: [] }],
    deadUrls: [],
    peerPorts: [{ url: `https://${name}:2380`, certificates: [], access: 'closed' }],
    state: { version: '3.7.4', isLeader, isLearner: false, commitIndex: 1, appliedIndex: 1, alarms: [], ...sizes },
    scrape: {
      memberId: name,
      metrics: metricsOf(last),
      nowMs: 0,
      clockOffsetMs: 0,
      flags: { isComplete: true, listenClientUrls: [url], ...flags },
      watch: { first: metricsOf({ ...last, ...syncs(2990, 0), ...before }), sinceRequestMs: 1500 },
    },
    entriesBehind: 0,
    ...facts,
  };
}

function examine(changes: Record<string, Change> = {}, cluster: Partial<ClusterFacts> = {}, skipped: CheckName[] = []) {
  const members = NAMES.map((name) => member(name, changes[name] ?? changes['all']));
  const base = {
    nowMs: 0,
    missingList: undefined,
    strays: [],
    differingViews: [],
    ownCertificate: undefined,
    hashes: undefined,
  };
  const report = runChecks({ ...base, members, ...cluster }, skipped);
  const lines = report.checks.flatMap(({ name, findings }) =>
    findings.map(({ status, members: names, evidence }) => `${status} ${name} [${names.join()}] ${evidence}`),
  );
  return { report, lines, problems: lines.filter((line) => /^(?:failure|warning|unknown)/.test(line)) };
}

const DOWN: Change = {
  ports: [],
  state: GONE,
  scrape: GONE,
  entriesBehind: GONE,
  peerPorts: [{ url: 'https://c:2380', certificates: GONE, access: GONE }],
};

test.each([
  ['response-size', 3, 5, /^warning .*"response-size" 3 times since its start, most recently 5.* ago; .*in parts$/],
  ['response-size', 3, 601, /^note /],
  ['response-size', 3, 90_000, /^ok /],
  ['response-size', 0, 5, /^ok /],
  ['response-size', 1, undefined, /^note .* once since its start; /],
  ['request-size', 3, 5, /^note .*--max-request-bytes/],
  ['of-a-later-release', 3, 5, /^note .*the member's log/],
  ['handshake', 3, 5, /^ok /],
])('the limit %s with %i refusals, the last %s s ago', (limit, count, ageSeconds, expected) => {
  const series = {
    [`quorate_client_refusals_total{limit="${limit}"}`]: count,
    [`quorate_client_refusal_age_seconds{limit="${limit}"}`]: ageSeconds,
  };
  const { findings = [] } = examine({ all: { series } }).report.checks.find(({ name }) => name === 'refusals') ?? {};
  expect(findings.map(({ status, evidence, next }) => `${status} ${evidence}; ${next}`)).toEqual([
    expect.stringMatching(expected),
  ]);
});

describe('a deleted WAL', () => {
  const deleted = (name: string): MemberFacts => {
    const facts = member(name);
    return { ...facts, state: { ...(facts.state as ReportedState), isWalDeleted: true } };
  };
  const cutOff = (facts: MemberFacts): MemberFacts => ({
    ...facts,
    ports: facts.ports.map((port) => ({ ...port, readError: 'no leader' })),
  });

  test.for([
    ['a sole voter, which still serves reads', [deleted('a')]],
    ['two of three voters', [cutOff(deleted('a')), cutOff(deleted('b')), cutOff(member('c'))]],
  ] as const)('of %s is a failure, and no advice stops a member before a snapshot', ([, members]) => {
    const { report, problems } = examine({}, { members });
    expect(problems).toContainEqual(expect.stringMatching(/^failure members \[a.*WAL was deleted/));
    expect(reportText(report)).toMatch(/FAILURE +quorum.*\n.*snapshot save/);
    expect(reportText(report)).not.toMatch(/stop every member|start or reconnect|replace it/);
  });

  test('beside a quorum needs a replacement', () => {
    const { report, lines } = examine({}, { members: [member('a'), member('b'), cutOff(deleted('c'))] });
    expect(reportText(report)).toMatch(/FAILURE +members +c: its WAL was deleted.*\n.*replace it/);
    expect(lines).toContainEqual(expect.stringMatching(/^ok quorum/));
  });
});

test('a healthy cluster has no problems, and every check reports ok', () => {
  const { problems, lines } = examine();
  expect(problems).toEqual([]);
  expect(lines).toEqual(
    expect.arrayContaining([
      'ok fault-tolerance [] 3 of 3 voters serve, and the quorum is 2: 1 may fail',
      'ok disk [a,b,c] WAL syncs during the examination took 0.0 ms on average',
      'ok authentication [a,b,c] clients need a client certificate',
      'ok versions [a,b,c] quorate 9.0.0',
      'ok backup [a] the backup has every committed write',
      'ok backup [b,c] could take over the backup',
    ]),
  );
});

test("without users, a client's certificate at the peer port gains nothing", () => {
  const peerPorts = [{ url: 'https://b:2380', certificates: [], access: 'closed', admitsClient: true }] as const;
  expect(examine({ b: { peerPorts } }).problems).toEqual([]);
});

test("the machine's files show an expired client, and settings that are not in effect", () => {
  const certificate = { subject: 'CN=apiserver', validFromMs: -2e9, validToMs: -1e9 };
  const local = {
    peerUrl: 'https://b:2380',
    fileDigest: 'new',
    canRecover: true,
    clients: [{ path: 'f', renewal: '', certificate }],
  };
  const { lines, problems } = examine(
    { all: { series: { 'quorate_setting_info{name="config-file",value="old"}': 1 } } },
    { local },
  );
  expect(problems).toEqual([expect.stringMatching(/^failure certificates .*apiserver.* expired/)]);
  expect(lines).toContain('note settings [b] runs with other settings than its file holds');
});

test('the slow syncs of a member that lacks CPU time do not send the operator to the disk', () => {
  const series = { ...syncs(2990, 3), 'quorate_request_recent_wait_seconds{reason="main-thread"}': 1 };
  const [finding] = examine({ b: { series } }).report.checks.find(({ name }) => name === 'disk')?.findings ?? [];
  expect(finding).toMatchObject({ status: 'warning', next: expect.stringContaining('"latency"') });
});

test('a slow member gets a note with its main reason', () => {
  const wait = (reason: string): string => `quorate_request_recent_wait_seconds{reason="${reason}"}`;
  const { lines } = examine({
    a: { series: { [wait('disk')]: 0.06, [wait('peers')]: 0.09 } },
    b: { series: { [wait('disk')]: 0.06 } },
  });
  expect(lines.filter((line) => line.includes(' latency '))).toEqual([
    'note latency [a] recent requests waited 150 ms on average, mostly for the peers',
    'ok latency [b] recent requests waited 60 ms on average',
    'not-applicable latency [c] does not report what its requests wait for',
  ]);
});

test('a check that a member has no metrics for yields a note', () => {
  const series = Object.fromEntries([INFO, age('start'), age('backup')].map((name) => [name, undefined]));
  const { problems, report } = examine({ all: { series, flags: { isComplete: false } } });
  expect(problems).toEqual([]);
  const notes = report.checks.filter(({ findings }) => findings.every(({ status }) => status === 'note'));
  expect(notes.map(({ name }) => name)).toEqual(expect.arrayContaining(['restart', 'settings', 'backup']));
});

test.for<[string, Record<string, Change>, RegExp]>([
  [
    'followers that are disconnected from each other',
    { b: { series: { [link('c')]: 0 } }, c: { series: { [link('b')]: 0 } } },
    /^warning fault-tolerance .*b and c are not connected/,
  ],
  [
    'a release before the oldest supported peer',
    { b: { series: { [RELEASE]: undefined, 'quorate_build_info{version="0.6.0"}': 1 } } },
    /^warning versions \[b\] quorate 0\.6\.0 is not supported as a peer/,
  ],
  ['a stalled voter', { b: { series: { quorate_disk_stalled: 1 } } }, /^warning fault-tolerance .*none may fail/],
  [
    'a disk that has turned slow',
    { b: { series: syncs(2990, 3) } },
    /^warning disk \[b\] 3 of 3 .* during the examination/,
  ],
  [
    'slow syncs of the last minute',
    { b: { series: { 'quorate_disk_recent_syncs{speed="slow"}': 3 } } },
    /^warning disk \[b\] .*last minute/,
  ],
  [
    'pending writes without any WAL sync',
    { a: { series: { ...syncs(2990, 0), etcd_server_proposals_pending: 1 } } },
    /^warning disk \[a\] writes are waiting/,
  ],
  [
    'syncs of 60 ms',
    { b: { series: { ...syncs(3020, 0), [`${SYNCS}_bucket{le="0.032"}`]: 2990, [`${SYNCS}_sum`]: 1.8 } } },
    /^warning disk \[b\] .* took 60 ms on average/,
  ],
  [
    'one slow list among many fast requests',
    { b: { series: { quorate_request_recent_wait_seconds: 0.001, quorate_request_longest_read_seconds: 30 } } },
    /^note latency \[b\] .*longest read .* 30.0 s/,
  ],
  ['an idle disk', { b: { series: syncs(2990, 0) } }, /^note disk \[b\] no WAL sync was observed/],
  [
    'a full volume',
    { b: { series: { quorate_volume_free_bytes: 2e8, quorate_volume_size_bytes: 1e10 } } },
    /^warning disk \[b\] its volume has only/,
  ],
  [
    'a volume that cannot hold the quota',
    { b: { series: { quorate_volume_free_bytes: 4e8, quorate_volume_size_bytes: 5e8 } } },
    /^warning quota \[b\] the volume of .* fills before the quota/,
  ],
  [
    'an open peer port',
    { b: { peerPorts: [{ url: 'http://b:2380', certificates: [], access: 'keys' }] } },
    /^warning authentication \[b\] its peer port/,
  ],
  [
    "a peer port that admits a client's certificate beside authentication",
    {
      b: {
        series: { etcd_debugging_auth_revision: 5 },
        peerPorts: [{ url: 'https://b:2380', certificates: [], access: 'closed', admitsClient: true }],
      },
    },
    /^warning authentication \[b\] its peer port .* admits a client's certificate/,
  ],
  [
    'a plaintext gateway',
    { b: { flags: { gatewayUrls: ['http://0.0.0.0:80'] } } },
    /^warning authentication \[b\] also listens/,
  ],
  [
    'listeners that it cannot see',
    { b: { flags: { listenClientUrls: undefined } } },
    /^note authentication \[b\] its listeners are not visible/,
  ],
  [
    'unusable TLS files',
    { b: { series: problem('start', 'client-tls') } },
    /^warning certificates \[b\] could not start again/,
  ],
  [
    'an unknown problem name from a later release',
    { b: { series: problem('start', 'new') } },
    /^warning restart \[b\] reports the problem "new"/,
  ],
  [
    'a self-check result that predates the request',
    { a: { series: { [age('backup')]: 2 } } },
    /^unknown backup \[a\] has not finished/,
  ],
  [
    'a backup with missing objects',
    { a: { series: problem('backup', 'incomplete') } },
    /^failure backup \[a\] finds that the newest state of the backup lacks objects/,
  ],
  [
    'a backup with two open histories',
    { a: { series: problem('backup', 'shadowing') }, b: { series: problem('backup', 'shadowing') } },
    /^failure backup \[a\] finds several histories with data/,
  ],
  ['an archived object', { a: { series: problem('backup', 'archived') } }, /^failure backup \[a\] finds an archived/],
  [
    'an earlier gap in the backup',
    { a: { series: { 'quorate_backup_gap_revisions{first="3",last="9"}': 7 } } },
    /^note backup \[a\] the backup cannot restore the revisions 3 to 9/,
  ],
  [
    'backup objects that were replaced',
    { a: { series: { quorate_backup_losses_total: 1 } } },
    /^note backup \[a\] has replaced missing objects/,
  ],
  [
    'a follower that finds no backup',
    { b: { series: problem('backup', 'no-backup') } },
    /^warning backup \[b\] could not take over/,
  ],
  [
    'a member with another backup key',
    { b: { series: { [INFO]: undefined, [INFO.replace('k1', 'k2')]: 1 } } },
    /^warning backup \[b\] has the backup key k2/,
  ],
  [
    'a member with another backup destination',
    { b: { series: { [INFO]: undefined, [INFO.replace('g1', 'g2')]: 1 } } },
    /^warning backup \[b\] finds the generation g2/,
  ],
  [
    'a setting that differs',
    {
      a: { series: { etcd_server_quota_backend_bytes: 9 } },
      b: { series: { 'quorate_setting_info{name="quota-backend-bytes",value="8"}': 1 } },
    },
    /^warning settings \[b\] has quota-backend-bytes 8, unlike a peer/,
  ],
  ['--unsafe-no-fsync', { b: { flags: { unsafeNoFsync: true } } }, /^warning settings \[b\] has --unsafe-no-fsync/],
  [
    '--force-new-cluster',
    { b: { flags: { forceNewCluster: true } } },
    /^warning settings \[b\] still has --force-new-cluster/,
  ],
])('reports %s', ([, changes, finding]) => {
  expect(examine(changes).lines).toContainEqual(expect.stringMatching(finding));
});

test('followers are not reported for missing a snapshot that the leader completes during the examination', () => {
  const follower = { series: problem('backup', 'no-backup') };
  const leader = { ...follower, before: { quorate_backup_snapshot_timestamp_seconds: 0 } };
  expect(examine({ a: leader, all: follower }).problems).toEqual([]);
});

test.each([
  ['shadowing', '--dismiss GENERATION'],
  ['history-lost', '--begin-anew'],
  ['needs-key', '--backup-key-file'],
])('the advice for the backup problem %s names %s, also while the backup lags', (name, advice) => {
  const lag = { quorate_backup_behind_seconds: 600, quorate_backup_failures_total: 9 };
  expect(reportText(examine({ a: { series: { ...problem('backup', name), ...lag } } }).report)).toContain(advice);
});

test('members that form two clusters are a failure, and suppress the ok results for quorum and data', () => {
  const differingViews = [
    { memberId: 'a', leaderId: 'a', memberIds: ['a'] },
    { memberId: 'b', leaderId: 'b', memberIds: NAMES },
  ];
  const { lines } = examine({}, { differingViews });
  expect(lines).toContain('failure members [a] the members form different clusters: this one has a, led by a');
  expect(lines.filter((line) => /^ok (?:members|quorum|fault-tolerance|data|backup)/.test(line))).toEqual([]);
});

describe('members that are down', () => {
  const survivor = { series: { [link('c')]: 0 } };

  test('are reported once, together with the effect on fault tolerance', () => {
    expect(examine({ c: DOWN, all: survivor }).problems).toEqual([
      expect.stringMatching(/^failure members \[c\] is down/),
      expect.stringMatching(/^warning fault-tolerance .*none may fail/),
    ]);
  });

  test('still make other checks unknown with --skip=members', () => {
    expect(examine({ c: DOWN, all: survivor }, {}, ['members']).problems).toContain('unknown repair [c] not reached');
  });

  test('keep a member without its log waiting, which gets the advice to recover only if no voter serves', () => {
    const c = { ports: [], series: { quorate_rejoining: 1 } };
    const advice = /learners.*--force-new-cluster/;
    expect(reportText(examine({ c, a: DOWN, b: DOWN }).report)).toMatch(advice);
    expect(reportText(examine({ c }).report)).toContain('has lost its log');
    expect(reportText(examine({ c }).report)).not.toMatch(advice);
  });

  test.each([
    ['an unknown installation', undefined, /`quorate init`.*Helm.*--force-new-cluster\. That loses the writes/],
    ["a machine without the CA's key", false, /--ca-key.*--force-new-cluster\. That loses the writes/],
    ["a machine with the CA's key", true, /^(?!.*force-new-cluster).*quorate recover DIR.*would lose/],
  ])('get the way out of a quorum loss that works on %s', (_, canRecover, advice) => {
    const ports = member('a').ports.map((port) => ({ ...port, readError: 'no leader' }));
    const local =
      canRecover === undefined ? undefined : { peerUrl: '', fileDigest: undefined, clients: [], canRecover };
    const { report } = examine({ a: { ports }, all: DOWN }, { local });
    expect(report.checks.find(({ name }) => name === 'quorum')?.findings[0]?.next).toMatch(advice);
  });

  test('get no advice that needs a quorum if the quorum is lost', () => {
    const ports = member('a').ports.map((port) => ({ ...port, readError: 'no leader' }));
    const { report } = examine({ a: { ports, series: { [link('b')]: 0, [link('c')]: 0 } }, all: DOWN });
    const advice = reportText(report).match(/(?<=next: ).*/g) ?? [];
    expect(advice[0]).toMatch(/^start or reconnect the missing voters/);
    expect(advice.join('\n')).toMatch(
      /^start or reconnect the missing voters.*quorate recover.*Quorum loss.*inspect DIR --backup/m,
    );
    expect(advice.join()).not.toContain('One member is lost');
    expect(reportText(report)).toMatch(/0 of 3 voters serve, and the quorum is 2$/m);
  });
});
