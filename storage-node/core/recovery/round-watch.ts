/**
 * Keeps forgotten volumes out of the peer memory's exchange, whose messages carry the sender's round. A round
 * begins only when the nodes have finished the previous one, so two intact nodes differ by one round at most.
 *
 * Invariants
 * 1. A node never reports, takes or recalls an item that its round lists, and disregards what peers recall of one
 *    (rollback-detection.ts). A peer that has yet to reach the round thus cannot make a deletion look like a loss.
 * 2. A node that is two rounds behind a peer may hold anything that was forgotten. The peer ignores its items,
 *    and the node catches up (forget/catch-up.ts) and reports them again.
 */
import type { NodeId } from '../../../src/log/lsn.ts';
import type { ExchangeMemoryReply, ExchangeMemoryRequest } from '../../../src/messages/memory.ts';
import type { Registers } from '../registers/acceptor.ts';

type Message = ExchangeMemoryRequest | ExchangeMemoryReply;

export class RoundWatch {
  readonly #registers: Registers;
  readonly #ofPeers = new Map<NodeId, number>();
  #highest = 0;

  constructor(registers: Registers) {
    this.#registers = registers;
  }

  get isBehind(): boolean {
    return this.#highest > this.own + 1;
  }

  /** Returns the peers whose round this node could catch up with. */
  peersAhead(): readonly NodeId[] {
    return [...this.#ofPeers].filter(([, round]) => round + 1 >= this.#highest).map(([peer]) => peer);
  }

  /** Notes that the cluster has reached this round. */
  note(round: number): void {
    this.#highest = Math.max(this.#highest, round);
  }

  outgoing(message: ExchangeMemoryRequest): ExchangeMemoryRequest {
    return { ...this.#withoutListed(message), round: this.own };
  }

  incoming<Received extends Message>(peer: NodeId, message: Received): Received {
    const { round = 0 } = message;
    if (round > this.own) this.#ofPeers.set(peer, round);
    this.note(round);
    return round + 1 < this.own ? withoutItems(message) : this.#withoutListed(message);
  }

  get own(): number {
    return this.#registers.round.value.number;
  }

  #withoutListed<Filtered extends Message>(message: Filtered): Filtered {
    const { round } = this.#registers;
    if (round.isEmpty || !('segments' in message)) return message;
    return {
      ...message,
      segments: message.segments.filter(({ volume }) => !round.listsVolume(volume)),
      registers: message.registers.filter((item) => !round.covers(item)),
    };
  }
}

function withoutItems<Emptied extends Message>(message: Emptied): Emptied {
  const none = { segments: [], registers: [] };
  if (message.recalls === null) return { ...message, ...none };
  const { incarnation, progress = 0, after, through, done } = message.recalls;
  return { ...message, ...none, recalls: { ...none, incarnation, progress, after, through, done } };
}
