/** Planned failovers move one volume at an operator's request, or all volumes when this node stops. */
import type { Logger } from '../../../src/adapters/logger.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { nameOfIncarnation } from '../../cluster/incarnation.ts';
import type { ComputeNodes } from '../../cluster/io/compute-nodes.ts';
import { KeyedMutex } from '../../cluster/io/keyed-mutex.ts';
import type { OutgoingFailovers } from './outgoing-failovers.ts';
import type { OpenVolumes } from '../open.ts';
import type { VolumeLocator } from './locator.ts';

export interface PlannedFailoversOptions {
  readonly volumes: Pick<OpenVolumes, 'get' | 'peek' | 'names'>;
  readonly computeNodes: Pick<ComputeNodes, 'others' | 'leave'>;
  readonly outgoingFailovers: Pick<OutgoingFailovers, 'failOver'>;
  readonly locator: Pick<VolumeLocator, 'leaveTo'>;
  readonly logger: Logger;
}

export interface MovedVolume {
  readonly name: string;
  readonly to: string;
  readonly url: string;
}

export class PlannedFailovers {
  readonly #options: PlannedFailoversOptions;
  /** A second failover of a volume waits for the first, whose outcome it would otherwise report as its own. */
  readonly #mutex = new KeyedMutex();

  constructor(options: PlannedFailoversOptions) {
    this.#options = options;
  }

  /** Moves the volume to the node `to`, or to the first node that accepts it if `to` is null. */
  move(name: string, to: string | null): Promise<MovedVolume> {
    return this.#mutex.take(name, async () => {
      await this.#options.volumes.get(name);
      return this.#move(name, to);
    });
  }

  async #move(name: string, to: string | null): Promise<MovedVolume> {
    const { computeNodes, outgoingFailovers } = this.#options;
    const others = await computeNodes.others();
    const called = (id: string | null) =>
      others.filter(
        ({ incarnation }) => id === null || incarnation === id || nameOfIncarnation(incarnation) === id,
      );
    const wanted = to === null || called(to).length > 0 ? called(to) : called(currentNameOf(to));
    let failure: unknown = null;
    for (const { incarnation, url } of wanted) {
      try {
        await outgoingFailovers.failOver(name, { computeId: incarnation, url });
        return { name, to: nameOfIncarnation(incarnation), url };
      } catch (error) {
        if (!isTidemarkError(error)) throw error;
        failure = error;
      }
    }
    if (failure !== null) throw failure;
    throw new TidemarkError(
      'UNAVAILABLE',
      to === null ? 'there is no other compute node' : `there is no other compute node '${to}'`,
      { nextStep: 'List them with `tidemark status`.' },
    );
  }

  /** Moves every volume that is open here, also one that is just being opened or reopened. */
  async leave(): Promise<void> {
    const { volumes, computeNodes, locator, logger } = this.#options;
    // If the departure cannot be recorded, no other node could take a volume over either.
    if (!(await computeNodes.leave())) return;
    const next = await computeNodes.others().catch(() => []);
    if (next.length === 0) return;
    locator.leaveTo(next.map(({ incarnation, url }) => ({ computeId: incarnation, url })));
    const moves = volumes.names().map((name) =>
      this.#mutex.take(name, async () => {
        if ((await volumes.peek(name)?.catch(() => null)) != null) await this.#move(name, null);
      }),
    );
    const results = await Promise.allSettled(moves);
    for (const result of results) {
      if (result.status === 'rejected') {
        logger.log('warn', 'closing a volume without a new primary', {
          error: result.reason,
        });
      }
    }
  }
}

/** `tidemark up` names its compute nodes compute, compute-2, …; earlier releases named them local, local-2, …. */
function currentNameOf(id: string): string {
  return id.replace(/^local(?=$|-\d+$)|^compute-1$/, 'compute');
}
