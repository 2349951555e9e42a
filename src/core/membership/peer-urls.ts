/** The peer URLs that a membership change may name, and how --initial-cluster lists them. */
import { etcdError } from '../base/etcd-error.ts';

/** scheme://host:port without a path, or a unix socket's scheme://path. */
const PEER_URL = /^(?:https?:\/\/(?:\[[0-9a-fA-F:.%]+\]|[^\s/:?#@[\]]+):\d{1,5}|unixs?:\/\/[^\s?#]+)$/;

/** Sorted, as they are stored. Throws MemberBadURLs. */
export function checkPeerUrls(urls: readonly string[]): string[] {
  if (urls.length === 0 || !urls.every((url) => PEER_URL.test(url))) throw etcdError('MemberBadURLs');
  return [...urls].sort();
}

/** A member that has not started has no name, and some names would break the list. The ID then stands in. */
export function initialClusterEntries(id: string, name: string, urls: readonly string[]): string[] {
  return urls.map((url) => `${/^[\w.-]+$/.test(name) ? name : id}=${url}`);
}
