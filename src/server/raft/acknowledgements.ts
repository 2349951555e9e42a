/**
 * Drops a follower's redundant MsgAppResp. Raft responds to every MsgApp, including one that only advances the commit
 * index, and that response repeats the previous one. With sequential writes these are 25% of all messages, and each
 * wakes the leader.
 *
 * Raft tolerates the loss of any message. If the earlier response was lost too, the leader sends a MsgApp after every
 * heartbeat until it gets one. It eventually does: a response is dropped only when the commit index advances, and the
 * commit index cannot advance past the acknowledged index.
 */
import { MessageType, type Message } from '#core/gen/raftpb.ts';
import type { Ready } from '#core/raft/types.ts';

export class Acknowledgements {
  /** The last MsgAppResp that was not dropped. */
  #last: Message | undefined;

  /** Returns the messages of a Ready that are to be sent once it is durable. Must see every Ready, in order. */
  worthSending(ready: Pick<Ready, 'hardState' | 'messagesAfterAppend' | 'mustSync'>): readonly Message[] {
    const messages = ready.messagesAfterAppend;
    // A new term, a vote and entries all need a sync, so only the commit index changed in this hard state.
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
