/** The file `member/peers`: a copy of the member list, with which a member that has lost its database finds its cluster. */
import { join } from 'node:path';
import { utf8Encode } from '../../base/utf8.ts';
import { decodeMember, encodeMember, type Member } from '../../membership/member.ts';
import type { FileSystem } from '../../ports/file-system.ts';
import { readFileBytes, writeFileAtomic } from '../../storage/atomic-files.ts';

export interface KnownCluster {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly members: readonly Member[];
}

export class KnownPeers {
  readonly #files: FileSystem;
  readonly #path: string;
  /** The file's content. */
  #text = '';

  constructor(files: FileSystem, memberDir: string) {
    this.#files = files;
    this.#path = join(memberDir, 'peers');
    try {
      this.#text = Buffer.from(readFileBytes(files, this.#path)).toString();
    } catch {
      // It is missing or unreadable, and the next save() replaces it.
    }
  }

  /** undefined if the file is missing or damaged. */
  read(): KnownCluster | undefined {
    const [ids = '', ...lines] = this.#text.split('\n');
    const [, member, cluster] = /^member ([0-9a-f]+) of cluster ([0-9a-f]+)$/.exec(ids) ?? [];
    try {
      const members = lines.map((line) => decodeMember(utf8Encode(line)));
      return { memberId: BigInt(`0x${member}`), clusterId: BigInt(`0x${cluster}`), members };
    } catch {
      return undefined;
    }
  }

  /** Writes the file if the list has changed. A sole member needs none, unless it had peers before. */
  save({ memberId, clusterId, members }: KnownCluster): void {
    if (members.length === 0 || (members.length === 1 && this.#text === '')) return;
    const lines = members.map((member) =>
      Buffer.from(encodeMember({ ...member, name: '', clientURLs: [] })).toString(),
    );
    const text = [`member ${memberId.toString(16)} of cluster ${clusterId.toString(16)}`, ...lines].join('\n');
    if (text === this.#text) return;
    writeFileAtomic(this.#files, this.#path, utf8Encode(text));
    this.#text = text;
  }
}
