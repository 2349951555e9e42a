/** Picks one of a peer's URLs, and keeps it until it fails. */
import { parsePeerAddress, type PeerAddress } from './peer-address.ts';

export class UrlPicker {
  #addresses: PeerAddress[] = [];
  #at = 0;

  constructor(urls: readonly string[]) {
    this.update(urls);
  }

  /** Invalid URLs are ignored. */
  update(urls: readonly string[]): void {
    this.#addresses = urls.map(parsePeerAddress).filter((address) => address !== undefined);
    this.#at = 0;
  }

  get count(): number {
    return this.#addresses.length;
  }

  /** undefined if there is no usable URL. */
  pick(): PeerAddress | undefined {
    return this.#addresses[this.#at];
  }

  /** Advances to the next URL, unless another caller has already done so. */
  failed(address: PeerAddress): void {
    if (this.#addresses[this.#at] === address) this.#at = (this.#at + 1) % this.#addresses.length;
  }
}
