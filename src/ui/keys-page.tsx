/**
 * Browses keys by prefix, a page at a time.
 *
 * Address: `prefix`, `flat`, the revision `rev` that the user asked for, `page`, and the parameters of the open key.
 * Paging adds `at`, the revision of the page before, so that all pages show one state.
 */
import type { VNode } from 'preact';
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import { successor } from '#core/base/bytes.ts';
import { keyOfText, keyText } from '#core/base/key-text.ts';
import { href, visit, type NewParams, type Params } from './address.ts';
import type { Api } from './api.ts';
import {
  Check,
  Failure,
  Field,
  firstPrefix,
  Heads,
  INVALID_REVISION,
  Readable,
  Toolbar,
  type PageProps,
} from './controls.tsx';
import { isCompacted } from './errors.ts';
import { count, counted, parseCount } from './format.ts';
import { KeyDetail } from './key-detail.tsx';
import { ENTRIES_PER_PAGE, foldersAbove, isFolder, Pager, type Listing } from './key-listing.ts';
import { isObjectKey, summary } from './kubernetes.ts';
import { useCounter, useLoad, type Loaded } from './requests.ts';

type ListedPage = Listing & { readonly page: number; readonly wasCompacted?: boolean };

export function KeysPage({ params, readable }: PageProps): VNode {
  const { prefix = firstPrefix(readable), rev, flat, page, at, key } = params;
  const list = { prefix, rev, flat, page, at };
  const revision = parseCount(rev);
  const [refreshes, refresh] = useCounter();
  return (
    <main class="keys" tabIndex={-1}>
      <Toolbar
        onSubmit={({ open, ...fields }) => {
          visit(href('keys', { prefix: '', ...fields, key: open && fields['prefix'] }));
          refresh();
        }}
      >
        <Field label="Prefix" name="prefix" value={prefix} placeholder="all keys" />
        <Field label="At revision" name="rev" value={rev} placeholder="current" isNumber />
        <Check label="Flat list" name="flat" isChecked={flat !== undefined} submits />
        <button class="primary">Show</button>
        <button name="open" value="1">
          Open key
        </button>
        <Readable
          readable={readable}
          link={(part) => href('keys', { prefix: part.key, key: !part.isPrefix && part.key })}
        />
      </Toolbar>
      {revision === undefined ? (
        <p class="card message" role="alert">
          {INVALID_REVISION}
        </p>
      ) : (
        <div class="split">
          <KeyList list={list} revision={revision} openKey={key} refreshes={refreshes} />
          <div class="detail-place">
            {key && (
              <KeyDetail
                key={[key, revision, refreshes].join('\n')}
                name={key}
                revision={revision}
                params={params}
                closed={href('keys', list)}
              />
            )}
          </div>
        </div>
      )}
    </main>
  );
}

interface ListProps {
  readonly list: Params & { readonly prefix: string };
  readonly revision: number;
  readonly openKey: string | undefined;
  readonly refreshes: number;
}

function usePage({ list, revision, refreshes }: ListProps, page: number): Loaded<ListedPage> {
  const pinned = revision || parseCount(list['at']) || 0;
  const request = { prefix: keyOfText(list.prefix), isFlat: list['flat'] !== undefined, seekRevision: revision };
  const inputs = [list.prefix, request.isFlat, revision, pinned, refreshes];
  const pager = useMemo(() => new Pager({ ...request, revision: pinned }), inputs);
  return useLoad(
    async (api) => {
      try {
        return await pager.page(api, page);
      } catch (error) {
        if (revision !== 0 || !isCompacted(error)) throw error;
        return { ...(await new Pager({ ...request, revision }).page(api, page)), wasCompacted: true };
      }
    },
    [...inputs, page],
  );
}

function KeyList(props: ListProps): VNode {
  const { list, openKey } = props;
  const wanted = parseCount(list['page']) || 1;
  const loaded = usePage(props, wanted);
  const { value: listing } = loaded;
  const page = listing?.page ?? wanted;
  const folderLink = (prefix: Uint8Array): string =>
    href('keys', { prefix: keyText(prefix), rev: list['rev'], flat: list['flat'] });
  const at = props.revision === 0 && (listing === undefined ? list['at'] : listing.revision || undefined);
  // A button that is `disabled` would lose the focus.
  const pageButton = (label: string, to: number, isEnabled: boolean): VNode => (
    <button aria-disabled={!isEnabled} onClick={() => isEnabled && visit(href('keys', { ...list, page: to, at }))}>
      {label}
    </button>
  );
  return (
    <section class="card key-list" aria-label="Keys" tabIndex={-1}>
      <nav class="bar crumbs" aria-label="Folders">
        <a href={folderLink(new Uint8Array())}>All</a>
        {foldersAbove(keyOfText(list.prefix)).map((folder, index, all) => (
          <a class="mono" href={folderLink(folder)}>
            {keyText(folder.subarray(all[index - 1]?.length ?? 0))}
          </a>
        ))}
      </nav>
      <div class="bar pager">
        {pageButton('Previous', page - 1, page > 1)}
        {pageButton('Next', page + 1, listing?.next !== undefined)}
        <span class="muted" role="status">
          {listing === undefined ? loaded.error === undefined && 'Loading …' : positionOf(listing)}
        </span>
      </div>
      <Failure {...loaded} />
      {listing && <Rows listing={listing} list={list} openKey={openKey} folderLink={folderLink} />}
    </section>
  );
}

function positionOf({ entries, page, keys, revision, wasCompacted }: ListedPage): string {
  const first = (page - 1) * ENTRIES_PER_PAGE;
  const rows = `${count(first + 1)}–${count(first + entries.length)}`;
  const span = entries.some(isFolder) ? `${rows}, with ${counted(keys, 'key')} in all` : `${rows} of ${count(keys)}`;
  const at = revision === 0 ? '' : ` at revision ${count(revision)}`;
  return `${entries.length === 0 ? 'No keys' : span}${at}${wasCompacted ? '. The earlier revision was compacted.' : ''}`;
}

interface RowsProps {
  readonly listing: Listing;
  readonly list: NewParams;
  readonly openKey: string | undefined;
  readonly folderLink: (prefix: Uint8Array) => string;
}

function Rows({ listing, list, openKey, folderLink }: RowsProps): VNode {
  // The summaries are optional: the keys stay listed if this fails.
  const { value: summaries } = useLoad((api) => summariesOf(api, listing), []);
  const openLink = useRef<HTMLAnchorElement>(null);
  const lastOpenLink = useRef<HTMLAnchorElement>(null);
  useLayoutEffect(() => {
    if (openKey === undefined) lastOpenLink.current?.focus();
    lastOpenLink.current = openLink.current;
  }, [openKey]);
  return (
    <table>
      <Heads names={['Key', 'Version', 'Mod revision']} numbers={['Version', 'Mod revision']} />
      <tbody>
        {listing.entries.map((entry) => {
          const name = keyText(isFolder(entry) ? entry.prefix : entry.key);
          const isOpen = !isFolder(entry) && name === openKey;
          const link = isFolder(entry) ? folderLink(entry.prefix) : href('keys', { ...list, key: name });
          return (
            <tr key={name} class={isOpen ? 'selected' : undefined}>
              <td class="key">
                <a class="mono" href={link} ref={isOpen ? openLink : null}>
                  {name}
                </a>
                <div class="about muted">
                  {isFolder(entry) ? counted(entry.keys, 'key') : summaries?.get(entry.key.toBase64())}
                </div>
              </td>
              <td class="number">{!isFolder(entry) && count(entry.version)}</td>
              <td class="number">{!isFolder(entry) && count(entry.modRevision)}</td>
            </tr>
          );
        })}
      </tbody>
    </table>
  );
}

/** Summarises the listed Kubernetes objects, by base64 key. It takes one request per run of keys between folders. */
async function summariesOf(api: Api, { entries, revision }: Listing): Promise<Map<string, string>> {
  const runs: Uint8Array[][] = [[]];
  for (const entry of entries) {
    if (isFolder(entry) || !isObjectKey(entry.key)) runs.push([]);
    else runs.at(-1)?.push(entry.key);
  }
  const summaries = new Map<string, string>();
  for (const run of runs) {
    const [first, last] = [run[0], run.at(-1)];
    if (first === undefined || last === undefined) continue;
    const objects = await api.objects({ key: first, rangeEnd: successor(last), limit: run.length, revision });
    for (const [key, object] of objects) summaries.set(key, summary(object));
  }
  return summaries;
}
