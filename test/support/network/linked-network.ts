import { Link, type LinkOptions } from './link.ts';
import type { Address } from './network.ts';
import { OpenNetwork } from './open-network.ts';

/** Puts a Link in front of each member's peer port. Clients connect directly. */
export class LinkedNetwork extends OpenNetwork {
  /** One for each member, with the connections that the others open to it. */
  readonly links: Link[] = [];
  readonly #options: LinkOptions;

  constructor(options: LinkOptions) {
    super();
    this.#options = options;
  }

  override async place(): Promise<Address> {
    const address = await super.place();
    const link = await Link.open(Number(new URL(address.listenPeerUrl).port), this.#options);
    this.links.push(link);
    return { ...address, peerUrl: `http://${link.endpoint}` };
  }

  override async close(): Promise<void> {
    await Promise.all(this.links.map((link) => link.close()));
  }
}
