/** --initial-cluster: the members that bootstrap the cluster. */
import type { InitialMember } from '#server/raft/bootstrap.ts';
import { ConfigError, invalidValue } from './config-error.ts';
import type { OptionValues } from './option-values.ts';
import { specOf } from './options.ts';
import { canonicalUrl, isBindable, parseUrlAddress, type UrlAddress, UrlProblem } from './url-address.ts';

const DEFAULT_NAME = specOf('name').default;
const DEFAULT_CLUSTER = specOf('initial-cluster').default;

/**
 * Returns the initial members. With discovery, only this member is known so far. A member that already has data does
 * not use these options, so invalid ones yield this member alone. Otherwise they throw ConfigError.
 */
export function readInitialCluster(values: OptionValues, memberExists: boolean): InitialMember[] {
  const name = values.get('name');
  const advertised = values.get('initial-advertise-peer-urls');
  const own = [{ name, peerURLs: advertised.map((url) => url.text) }];
  if (values.get('discovery-endpoints').length > 0 || values.get('discovery-srv') !== '') return own;
  const text = clusterText(name, advertised, values.get('initial-cluster'));
  try {
    const members = parseInitialCluster(text);
    // As in etcd, a joining member's URLs are compared only with those that the cluster has registered.
    checkInitialMembers(members, name, values.get('initial-cluster-state') === 'new' ? advertised : undefined, text);
    return members;
  } catch (error) {
    if (memberExists && error instanceof ConfigError) return own;
    throw error;
  }
}

/** With a custom --name, the default --initial-cluster means this member alone, even if it was passed explicitly. */
function clusterText(name: string, advertised: readonly UrlAddress[], given: string): string {
  if (name === DEFAULT_NAME || given !== DEFAULT_CLUSTER) return given;
  return advertised.map((url) => `${name}=${url.text}`).join(',');
}

/** `name=url,name=url`; a name may occur several times. */
export function parseInitialCluster(text: string): InitialMember[] {
  const urlsByName = new Map<string, string[]>();
  for (const item of text.split(/,\s*/)) {
    if (item === '') continue;
    const [, name = item, url = ''] = /^([^=]*)=(.*)$/s.exec(item) ?? [];
    urlsByName.getOrInsert(name, []).push(peerUrl(url, item, text));
  }
  return Array.from(urlsByName, ([name, urls]) => ({ name, peerURLs: [...new Set(urls)].sort() }));
}

function peerUrl(url: string, item: string, text: string): string {
  try {
    return parseUrlAddress(url).text;
  } catch (error) {
    if (!(error instanceof UrlProblem)) throw error;
    throw invalid(text, `${JSON.stringify(item)} is not name=url: ${error.message}`);
  }
}

function checkInitialMembers(
  members: readonly InitialMember[],
  name: string,
  advertised: readonly UrlAddress[] | undefined,
  text: string,
): void {
  const own = members.find((member) => member.name === name);
  if (own === undefined) throw invalid(text, `it does not contain this member's --name=${name}`);
  if (advertised !== undefined && !mayBeSame(own.peerURLs.map(parseUrlAddress), advertised)) {
    const advertisedText = advertised.map((url) => url.text).join(',');
    throw invalid(text, `the URLs of ${name} differ from --initial-advertise-peer-urls=${advertisedText}`);
  }
  const urls = members.flatMap((member) => member.peerURLs);
  const repeated = urls.find((url, index) => urls.indexOf(url) !== index);
  if (repeated !== undefined) throw invalid(text, `${repeated} occurs twice`);
}

/** Whether the URLs match, or could match after DNS resolution, which happens at bootstrap. */
function mayBeSame(listed: readonly UrlAddress[], advertised: readonly UrlAddress[]): boolean {
  if (listed.length !== advertised.length) return false;
  const keyOf = (urls: readonly UrlAddress[]): string => urls.map(canonicalUrl).sort().join();
  const hasName = (url: UrlAddress): boolean => !isBindable(url);
  return keyOf(listed) === keyOf(advertised) || listed.some(hasName) || advertised.some(hasName);
}

function invalid(text: string, problem: string): ConfigError {
  return invalidValue('flag --initial-cluster', text, problem);
}
