/**
 * Drops a follower's answer to the news of a commit. Raft answers every append, also one that only tells of a commit, and that answer
 * repeats the one before. With one write at a time these are a quarter of all messages, and each wakes the leader.
 *
 * Raft allows any message to be lost. If the earlier answer was lost too, the leader appends after every heartbeat until it has one. It
 * gets one, because an answer is dropped only when the commit index advances, and that ends at the index that the answer tells.
 */
import { MessageType, type Message } from '../../gen/raftpb.ts';
import type { Ready } from '../../raft/types.ts';

export class Acknowledgements {
  /** The last answer to an append that was let through. */
  #last: Message | undefined;

  /** Returns the messages of a Ready that are to be sent once it is durable. Must see every Ready, in order. */
  worthSending(ready: Pick<Ready, 'hardState' | 'messagesAfterAppend' | 'mustSync'>): readonly Message[] {
    const messages = ready.messagesAfterAppend;
    // A new term, a vote and entries all need a sync, so this hard state has only a new commit.
    const isCommitOnly = ready.hardState !== undefined && !ready.mustSync;
    if (isCommitOnly && messages.every((message) => this.#isRepetition(message))) return [];
    for (const message of messages) if (message.type === MessageType.MsgAppResp) this.#last = message;
    return messages;
  }

  #isRepetition({ type, reject, to, term, index }: Message): boolean {
    const last = this.#last;
    if (type !== MessageType.MsgAppResp || reject || last === undefined || last.reject) return false;
    return to === last.to && term === last.term && index === last.index;
  }
}
