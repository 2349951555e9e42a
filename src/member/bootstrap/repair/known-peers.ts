/** The file `member/peers`: a copy of the member list, with which a member that has lost its database finds its cluster. */
import { utf8Encode } from '#core/base/utf8.ts';
import { decodeMember, encodeMember, type Member } from '#core/membership/member.ts';
import type { Marker, MarkerCodec } from '../directory/marker.ts';

export interface KnownCluster {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly members: readonly Member[];
}

export const PEERS_CODEC: MarkerCodec<KnownCluster> = {
  encode: ({ memberId, clusterId, members }) => {
    const lines = members.map((member) =>
      Buffer.from(encodeMember({ ...member, name: '', clientURLs: [] })).toString(),
    );
    return [`member ${memberId.toString(16)} of cluster ${clusterId.toString(16)}`, ...lines].join('\n');
  },
  decode: (text) => {
    const [ids = '', ...lines] = text.split('\n');
    const [, member, cluster] = /^member ([0-9a-f]+) of cluster ([0-9a-f]+)$/.exec(ids) ?? [];
    try {
      const members = lines.map((line) => decodeMember(utf8Encode(line)));
      return { memberId: BigInt(`0x${member}`), clusterId: BigInt(`0x${cluster}`), members };
    } catch {
      return undefined;
    }
  },
};

export class KnownPeers {
  readonly #marker: Marker<KnownCluster>;
  /** The file's content; empty if it is missing or malformed, and undefined if it is unreadable. */
  #text: string | undefined;

  constructor(marker: Marker<KnownCluster>, isUnreadable: boolean = false) {
    this.#marker = marker;
    if (isUnreadable) return;
    const known = marker.read();
    this.#text = known === undefined ? '' : PEERS_CODEC.encode(known);
  }

  /** undefined if the file is missing or malformed. */
  read(): KnownCluster | undefined {
    return this.#text === undefined ? this.#marker.read() : PEERS_CODEC.decode(this.#text, '');
  }

  /** Writes the file if the list has changed. A sole member needs none, unless it had peers before. */
  save(cluster: KnownCluster): void {
    const { members } = cluster;
    if (members.length === 0 || (members.length === 1 && this.#text === '')) return;
    const text = PEERS_CODEC.encode(cluster);
    if (text === this.#text) return;
    this.#marker.write(cluster);
    this.#text = text;
  }
}
