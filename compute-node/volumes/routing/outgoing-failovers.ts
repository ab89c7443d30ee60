/**
 * Moves volumes from this compute node to another in a planned failover. Clients notice only a pause.
 *
 * 1. The next primary is notified. From then on, requests for the volume wait there.
 * 2. This node holds back new batches and gives open transactions a bounded time to finish. It then waits for
 *    its commits to become durable, and releases the storage nodes' lease promises.
 * 3. The next primary does a normal takeover, and all waiting requests continue there.
 */
import type { Logger } from '../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { Timers } from '../../../src/env/env.ts';
import type { PeerLink } from '../../peers/link.ts';
import type { PeerLinks } from '../../peers/links.ts';
import type { Peer } from '../../peers/messages.ts';
import { nameOfIncarnation } from '../../cluster/incarnation.ts';
import type { OpenVolumes } from '../open.ts';
import { deadlinesOf } from '../../../src/base/deadlines.ts';

interface OutgoingFailoversOptions {
  /** The id of this compute node's incarnation. */
  readonly incarnation: string;
  readonly volumes: Pick<OpenVolumes, 'handOver' | 'release'>;
  readonly peers: PeerLinks;
  readonly timers?: Timers;
  readonly logger: Logger;
}

interface OutgoingFailover {
  readonly next: Peer;
  /** Resolves when the failover has ended, successfully or not. */
  readonly over: Promise<void>;
}

export class OutgoingFailovers {
  readonly #options: OutgoingFailoversOptions;
  readonly #inFlight = new Map<string, OutgoingFailover>();

  constructor(options: OutgoingFailoversOptions) {
    this.#options = options;
  }

  inProgress(name: string): OutgoingFailover | null {
    return this.#inFlight.get(name) ?? null;
  }

  /** Rejects if `next` is unreachable or fails to take over. The next request then triggers a takeover. */
  async failOver(name: string, next: Peer): Promise<void> {
    const known = this.#inFlight.get(name);
    if (known !== undefined) return known.over;
    const link = await this.#options.peers.to(next);
    return this.#options.volumes.handOver(name, () => this.#move(name, next, link));
  }

  async #move(name: string, next: Peer, link: PeerLink): Promise<void> {
    const taking = link.take(name, this.#options.incarnation);
    await taking.hasBegun;
    const moving = this.#release(name, next).then(() => taking.isOver);
    const over = moving.finally(() => this.#inFlight.delete(name));
    over.catch(() => undefined);
    this.#inFlight.set(name, { next, over: over.catch(() => undefined) });
    return over;
  }

  async #release(name: string, next: Peer): Promise<void> {
    const { volumes, logger } = this.#options;
    const to = nameOfIncarnation(next.computeId);
    logger.log('info', 'planned failover of a volume', { volume: name, to });
    const reason = new TidemarkError(
      'DEPOSED',
      `volume '${name}' has moved to compute node ${to} at ${next.url}`,
      {
        nextStep: 'Retry the request. If a transaction was open, retry it from the start.',
      },
    );
    await volumes.release(name, reason, deadlinesOf(this.#options.timers).drainMs);
  }
}
