/**
 * Holds replies until leases granted to other epochs expire. A new writer must not be acknowledged while an
 * old one may still serve strong reads.
 */
import { compareEpochs } from '../../src/log/epoch.ts';
import type { ReplyTo } from './api/effects.ts';
import type { Hold, NodeContext, Reply } from './segment/context.ts';

interface HeldReply {
  readonly reply: Reply;
  readonly hold: Hold;
}

export class HeldReplies {
  #held: HeldReply[] = [];

  get isEmpty(): boolean {
    return this.#held.length === 0;
  }

  add(reply: Reply, hold: Hold): void {
    this.#held.push({ reply, hold });
  }

  /** Discards the reply to a requester that has disconnected. */
  abandon(to: ReplyTo): void {
    this.#held = this.#held.filter(({ reply }) => reply.to !== to);
  }

  /** Sends the replies whose wait is over, and refuses those held for a superseded epoch. */
  release(ctx: NodeContext): void {
    if (this.#held.length === 0) return;
    const held = this.#held;
    this.#held = [];
    const due: Reply[] = [];
    for (const item of held) {
      const { segment, epoch, refused } = item.hold;
      if (compareEpochs(epoch, segment.promised) < 0 || !segment.isInForce)
        ctx.reply(item.reply.to, refused());
      else if (ctx.leases.heldUntilMs(segment.volume, epoch) <= ctx.now.monotonicMs) due.push(item.reply);
      else this.#held.push(item);
    }
    ctx.persist([], due);
  }
}
