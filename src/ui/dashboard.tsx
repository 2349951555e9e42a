/** One user's dashboard: the tabs, the banners, and the page that the address names. */
import type { VNode } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import { href, PAGES, useAddress, type Page, type Params } from './address.ts';
import { alarmText } from './alarms.ts';
import { useCluster, type ClusterState } from './cluster-poll.ts';
import { Header } from './controls.tsx';
import { clock } from './format.ts';
import { KeysPage } from './keys-page.tsx';
import { Overview } from './overview.tsx';
import { useSession } from './session.ts';
import { UsagePage } from './usage-page.tsx';
import { WatchPage } from './watch-page.tsx';

const TITLES: Readonly<Record<Page, string>> = { overview: 'Overview', usage: 'Usage', keys: 'Keys', watch: 'Watch' };
const KEY_PAGES = { usage: UsagePage, keys: KeysPage, watch: WatchPage };

export function Dashboard(): VNode {
  const { login, end, tabs } = useSession();
  const { page, params } = useAddress();
  const state = useCluster();
  const { latest, isStale, problem } = state;
  tabs.set(page, href(page, params));
  useLayoutEffect(() => {
    document.title = page === 'overview' ? 'quorate' : `${TITLES[page]} · quorate`;
  }, [page]);
  const logOut = (): void => {
    // The address may name a key. It stays when a token expires, so that the user returns to the same view.
    history.replaceState(null, '', location.pathname);
    end('');
  };
  const age = isStale && latest !== undefined ? ` The figures are from ${clock(latest.seconds)}.` : '';
  return (
    <>
      <Header>
        <span class="cluster muted">{latest && `cluster ${latest.cluster.clusterId}`}</span>
        <nav>
          {PAGES.map((name) => (
            <a href={tabs.get(name) ?? href(name)} aria-current={name === page ? 'page' : undefined}>
              {TITLES[name]}
            </a>
          ))}
        </nav>
        <Health {...state} />
        {login && (
          <span class="user">
            {login.user}
            <button onClick={logOut}>Log out</button>
          </span>
        )}
      </Header>
      <p class={isStale ? 'alarms stale' : 'alarms'} role="alert">
        {latest && `${alarmText(latest.cluster, latest.metrics)} ${latest.risks}`.trim()}
      </p>
      <p class="banner" role="alert">
        {problem && `${problem}${age} Trying again.`}
      </p>
      <Content page={page} params={params} state={state} />
    </>
  );
}

function Content({ page, params, state }: { page: Page; params: Params; state: ClusterState }): VNode | null {
  if (page === 'overview') return <Overview {...state} />;
  // The first poll returns what the user may read.
  if (state.latest === undefined) return null;
  const { gateway, readable } = state.latest.cluster;
  const KeyPage = KEY_PAGES[page];
  if (gateway) return <KeyPage params={params} readable={readable} isStale={state.isStale} />;
  return (
    <main>
      <p class="card notice">
        Keys are read through the JSON gateway, which this address does not serve: it is switched off
        (--enable-grpc-gateway), or this is an address for metrics only. The overview works without it.
      </p>
    </main>
  );
}

function Health(state: ClusterState): VNode {
  const [level, text] = healthOf(state);
  return (
    <span class={`health ${level}`} role="status">
      {text}
    </span>
  );
}

function healthOf({ latest, isStale }: ClusterState): [level: string, text: string] {
  if (isStale) return ['bad', 'no response'];
  if (latest === undefined) return ['', ''];
  const { members, leader, alarms, lostQuorum } = latest.cluster;
  if (leader === '0') return ['bad', lostQuorum === undefined ? 'no leader' : 'quorum lost'];
  const up = members.filter(({ status }) => status !== undefined).length;
  const level = alarms.length > 0 ? 'bad' : up < members.length || latest.risks !== '' ? 'warn' : 'good';
  return [level, members.length === 1 ? '1 member up' : `${up} of ${members.length} members up`];
}
