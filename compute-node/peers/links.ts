/** The links to other compute nodes: one per node, opened on demand. */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { Timers } from '../../src/env/env.ts';
import type { Probe } from '../cluster/io/primary-survey.ts';
import type { RunningBatches } from '../engine/running-batches.ts';
import { PeerLink } from './link.ts';
import type { FromPrimary, Peer, PeerChannel, ToPrimary } from './messages.ts';

/** Together, this many timeouts outlast the time that an open link gives a stalled node. */
const SILENT_HANDSHAKES = 4;

/** The error for a compute node that could not be reached. */
export class PeerUnreachable extends TidemarkError {
  /** True if nothing, or a different process, listens at its address. False if its fate is unknown. */
  readonly hasEnded: boolean;
  /** True if the handshake timed out. */
  readonly isSilent: boolean;

  constructor({ url }: Peer, hasEnded: boolean, cause: unknown, isSilent = false) {
    const why = cause instanceof Error ? `: ${cause.message}` : '';
    super('UNAVAILABLE', `the volume's primary does not respond at ${url}${why}`, {
      cause,
      nextStep:
        'Check that the compute node is running, and that its --advertise-url is a URL at which the others can reach it.',
    });
    this.hasEnded = hasEnded;
    this.isSilent = isSilent;
  }
}

export interface Dial {
  /** Opens a channel to a compute node. Rejects with PeerUnreachable. */
  (peer: Peer): Promise<PeerChannel<ToPrimary, FromPrimary>>;
  /** Absent if the network cannot tell a stalled node from a lost one. */
  readonly probe?: Probe;
}

export class PeerLinks {
  readonly #dial: Dial;
  readonly #timers: Timers;
  readonly #links = new Map<string, Promise<PeerLink>>();
  readonly #opened = new Set<PeerLink>();
  #isClosed = false;

  constructor(dial: Dial, timers: Timers) {
    this.#dial = dial;
    this.#timers = timers;
  }

  /** The batches that this node's clients are running on other compute nodes. */
  get running(): readonly RunningBatches[] {
    return [...this.#opened].flatMap(({ running }) => running);
  }

  /** Returns the link to `peer`, opening it if necessary. Rejects with PeerUnreachable. */
  to(peer: Peer): Promise<PeerLink> {
    const known = this.#links.get(peer.computeId);
    if (known !== undefined) return known;
    const opening = this.#open(peer);
    this.#links.set(peer.computeId, opening);
    opening.catch(() => this.#forget(peer, opening));
    return opening;
  }

  /** Works like `PeerLink.watch`. If no link can be opened, only a node that stays silent counts as lost. */
  watch(peer: Peer, onLost: () => void): () => void {
    let stop: (() => void) | null = null;
    let isWanted = true;
    const attempt = (left: number): Promise<void> =>
      this.to(peer).then(
        (link) => {
          if (isWanted) stop = link.watch(onLost);
        },
        (error: unknown) => {
          if (!isWanted || !(error instanceof PeerUnreachable && error.isSilent)) return;
          if (left > 1) void attempt(left - 1);
          else onLost();
        },
      );
    void attempt(SILENT_HANDSHAKES);
    return () => {
      isWanted = false;
      stop?.();
    };
  }

  async hasEnded(peer: Peer): Promise<boolean> {
    try {
      await this.to(peer);
      return false;
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      return error instanceof PeerUnreachable && error.hasEnded;
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const links = await Promise.allSettled(this.#links.values());
    for (const link of links) if (link.status === 'fulfilled') link.value.close();
  }

  async #open(peer: Peer): Promise<PeerLink> {
    if (this.#isClosed) throw new TidemarkError('UNAVAILABLE', 'this compute node is stopping');
    const channel = await this.#dial(peer);
    const link: PeerLink = new PeerLink({
      channel,
      timers: this.#timers,
      isListening: async () => (await this.#dial.probe?.(peer)) != null,
      onClosed: () => {
        this.#links.delete(peer.computeId);
        this.#opened.delete(link);
      },
    });
    this.#opened.add(link);
    if (this.#isClosed) link.close();
    return link;
  }

  #forget({ computeId }: Peer, opening: Promise<PeerLink>): void {
    if (this.#links.get(computeId) === opening) this.#links.delete(computeId);
  }
}
