/** The address, `#/PAGE?PARAMS`, is the state of the view. Controls change the address, and the view is drawn from it. */
import { useLayoutEffect, useState } from 'preact/hooks';

export const PAGES = ['overview', 'usage', 'keys', 'watch'] as const;
export type Page = (typeof PAGES)[number];
export type Params = Readonly<Record<string, string | undefined>>;
/** An undefined or false value is left out of the address. */
export type NewParams = Readonly<Record<string, string | number | boolean | undefined>>;

export function href(page: Page, params: NewParams = {}): string {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(params)) {
    if (value !== undefined && value !== false) query.set(name, value === true ? '1' : String(value));
  }
  return query.size === 0 ? `#/${page}` : `#/${page}?${query.toString().replaceAll('%2F', '/')}`;
}

/** Goes to an address, from which Back returns. */
export function visit(address: string): void {
  if (address !== location.hash) history.pushState(null, '', address);
  dispatchEvent(new Event('hashchange'));
}

/** Changes the address without adding a step for Back. */
export function amend(address: string): void {
  history.replaceState(null, '', address);
  dispatchEvent(new Event('hashchange'));
}

export function useAddress(): { readonly page: Page; readonly params: Params } {
  const [, setHash] = useState(location.hash);
  useLayoutEffect(() => {
    const follow = (): void => setHash(location.hash);
    addEventListener('hashchange', follow);
    return () => removeEventListener('hashchange', follow);
  }, []);
  const [, path, query] = /^#\/([^?]*)\??(.*)$/.exec(location.hash) ?? [];
  const page = PAGES.find((name) => name === path) ?? 'overview';
  return { page, params: Object.fromEntries(new URLSearchParams(query)) };
}
