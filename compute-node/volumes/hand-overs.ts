/**
 * Volumes on their way from this compute node to another: a planned failover, of which clients notice a pause.
 *
 * 1. The next holder is told, and whoever asks it for the volume waits there from then on.
 * 2. Here new programs wait, and open transactions come to their end, bounded; what was committed hardens, and
 *    the storage nodes get their promises back.
 * 3. The next holder takes the volume over, as ever, and everybody who waits goes there.
 */
import type { Logger } from '../../src/adapters/logger.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { PeerLinks } from '../peers/links.ts';
import type { Peer } from '../peers/messages.ts';
import { nameOfLife } from '../cluster/compute-life.ts';
import type { OpenVolumes } from './open.ts';

/** Longer transactions are told to begin again, at the next holder. */
export const DRAIN_MS = 2_000;

export interface HandOversOptions {
  /** Of this compute node. */
  readonly life: string;
  readonly volumes: Pick<OpenVolumes, 'release'>;
  readonly peers: PeerLinks;
  readonly logger: Logger;
}

export interface HandingOver {
  readonly next: Peer;
  /** It is settled who has the volume. */
  readonly over: Promise<void>;
}

export class HandOvers {
  readonly #options: HandOversOptions;
  readonly #underWay = new Map<string, HandingOver>();

  constructor(options: HandOversOptions) {
    this.#options = options;
  }

  underWay(name: string): HandingOver | null {
    return this.#underWay.get(name) ?? null;
  }

  /** Rejects when the next one cannot be reached, or does not get the volume; then whoever is asked has it. */
  async handOver(name: string, next: Peer): Promise<void> {
    const known = this.#underWay.get(name);
    if (known !== undefined) return known.over;
    const link = await this.#options.peers.to(next);
    const taking = link.take(name, this.#options.life);
    await taking.hasBegun;
    const moving = this.#release(name, next).then(() => taking.isOver);
    const over = moving.finally(() => this.#underWay.delete(name));
    over.catch(() => undefined);
    this.#underWay.set(name, { next, over: over.catch(() => undefined) });
    return over;
  }

  async #release(name: string, next: Peer): Promise<void> {
    const { volumes, logger } = this.#options;
    const to = nameOfLife(next.computeId);
    logger.log('info', 'a volume is handed over', { volume: name, to });
    const reason = new TidemarkError(
      'DEPOSED',
      `volume '${name}' has moved to compute node ${to} at ${next.url}`,
      {
        nextStep: 'Send the request again; a transaction that was open has to be begun again.',
      },
    );
    await volumes.release(name, reason, DRAIN_MS);
  }
}
