/**
 * Planned failovers move one volume at an operator's request or to balance the load, or all volumes when this
 * node stops. Clients notice only a pause.
 *
 * 1. This node holds back new batches, and gives open transactions a bounded time to finish.
 * 2. The next primary is notified. From then on, requests for the volume wait there. That includes reads, which a
 *    program may await inside its transaction, so step 1 comes first.
 * 3. This node waits for its commits to become durable, and releases the storage nodes' lease promises.
 * 4. The next primary does a normal takeover, and all waiting requests continue there.
 */
import type { Logger } from '../../../src/adapters/logger.ts';
import { within } from '../../../src/adapters/within.ts';
import { deferred } from '../../../src/base/cleanup.ts';
import { deadlinesOf } from '../../../src/base/deadlines.ts';
import { Deposed } from '../../../src/base/deposed.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { Timer, Timers } from '../../../src/env/env.ts';
import type { ComputeNodeEntry } from '../../../src/register/values.ts';
import { nameOfIncarnation } from '../../cluster/incarnation.ts';
import type { ComputeNodes } from '../../cluster/io/compute-nodes.ts';
import { inSlices } from '../../cluster/io/listing/refreshing.ts';
import type { NameTable } from '../../cluster/io/listing/name-table.ts';
import { VolumeHeld } from '../../cluster/io/primary-survey.ts';
import type { PeerLinks } from '../../peers/links.ts';
import type { FailoverCause, Peer } from '../../peers/messages.ts';
import type { SlotGuard } from '../guard.ts';
import type { OpenVolumes } from '../open.ts';
import { inTurn } from './in-turn.ts';
import type { VolumeLocator } from './locator.ts';

/** A balancing move holds new batches back for at most this fraction of the usual drain time. */
const UNNOTICED_DRAIN_SHARE = 1 / 8;
/** A node that stops moves this many volumes at a time. */
const MOVES_AT_ONCE = 64;
/** How often a failover that waits for its volume to open checks whether this node has a write quorum. */
const QUORUM_LOOK_MS = 250;
const RETRY_ADVICE = 'Retry the request. If a transaction was open, retry it from the start.';

export interface PlannedFailoversOptions {
  /** The id of this compute node's incarnation. */
  readonly incarnation: string;
  readonly volumes: Pick<
    OpenVolumes,
    'transition' | 'names' | 'mayMove' | 'stateOf' | 'beginStop' | 'primaryElsewhere'
  >;
  readonly names: Pick<NameTable, 'get'>;
  readonly computeNodes: Pick<ComputeNodes, 'others' | 'leave'>;
  /** Lists the other compute nodes without a quorum. */
  readonly running?: () => readonly Peer[];
  /** Lists the nodes that have the write quorum which this one lacks. */
  readonly standIns?: () => readonly Peer[];
  readonly peers: Pick<PeerLinks, 'to'>;
  readonly locator: Pick<VolumeLocator, 'leaveTo'>;
  readonly timers: Timers;
  readonly logger: Logger;
}

export interface MovedVolume {
  readonly name: string;
  readonly to: string;
  readonly url: string;
}

type Candidate = Pick<ComputeNodeEntry, 'incarnation' | 'url'>;

export class PlannedFailovers {
  readonly #options: PlannedFailoversOptions;

  constructor(options: PlannedFailoversOptions) {
    this.#options = options;
  }

  /**
   * Moves the volume to the node `to`, or to the first node that accepts it if `to` is null. Rejects with
   * VOLUME_HELD if the volume is elsewhere, also if an earlier failover has just moved it. A volume without a primary
   * is opened here first, unless this node has no write quorum.
   */
  move(name: string, to: string | null): Promise<MovedVolume> {
    return this.#options.volumes.transition(name, 'failover', async (guard) => {
      if (await this.#tryOpen(guard, name))
        return this.#move(name, to, 'operator', (next) => this.#moveTo(guard, name, next, 'operator'));
      await this.#requireNoPrimary(name);
      const { incarnation, peers } = this.#options;
      return this.#move(
        name,
        to,
        'operator',
        async (next) => (await peers.to(next)).take(name, incarnation, 'operator').isOver,
      );
    });
  }

  /**
   * Moves the volume only if no client loses a transaction or connection state, and returns false otherwise. It
   * drains before it notifies `next`, because a notified node cannot be called off.
   */
  moveUnnoticed(name: string, next: Peer): Promise<boolean> {
    const { volumes, peers, timers } = this.#options;
    if (!volumes.mayMove(name)) return Promise.resolve(false);
    return volumes.transition(name, 'failover', async (guard) => {
      await peers.to(next);
      const engine = (await guard.current())?.engine;
      const drainMs = deadlinesOf(timers).drainMs * UNNOTICED_DRAIN_SHARE;
      if (!(await engine?.tryDrain(drainMs, () => !engine.hasClientState && !guard.isKept))) return false;
      try {
        await this.#moveTo(guard, name, next, 'balance');
      } catch (error) {
        // The batches that the drain holds back reopen the volume.
        await guard.close(new Deposed('failover', `volume '${name}' was closed for a failover that failed`));
        throw error;
      }
      return true;
    });
  }

  /** Opens the volume, or returns false once it is clear that only other nodes have the write quorum for that. */
  async #tryOpen(guard: SlotGuard, name: string): Promise<boolean> {
    const { volumes, standIns, timers } = this.#options;
    const isClosed = (): boolean => volumes.stateOf(name).volume === null;
    const isCutOff = (): boolean => isClosed() && (standIns?.() ?? []).length > 0;
    if (isCutOff()) return false;
    let looking: Timer | undefined;
    return new Promise<boolean>((resolve, reject) => {
      if (isClosed()) looking = timers.every(QUORUM_LOOK_MS, () => isCutOff() && resolve(false));
      guard.open().then(() => resolve(true), reject);
    }).finally(() => looking?.cancel());
  }

  /** Needs only the cached name and three storage nodes. Rejects with VOLUME_HELD or NO_QUORUM. */
  async #requireNoPrimary(name: string): Promise<void> {
    const { volumes, names } = this.#options;
    const named = names.get(name);
    if (named === null) {
      throw new TidemarkError(
        'NO_QUORUM',
        `too few storage nodes answer this compute node to look up volume '${name}'`,
        {
          nextStep: 'Send the request to another compute node.',
        },
      );
    }
    const primary = await volumes.primaryElsewhere(named);
    if (primary !== null) throw new VolumeHeld(name, primary);
  }

  /** Calls `moveTo` for each wanted node until one succeeds. `turn` selects the node that is tried first. */
  async #move(
    name: string,
    to: string | null,
    cause: FailoverCause,
    moveTo: (next: Peer) => Promise<void>,
    turn = 0,
  ): Promise<MovedVolume> {
    const others = inTurn(await this.#candidates(cause), turn);
    const called = (id: string | null) =>
      others.filter(
        ({ incarnation }) => id === null || incarnation === id || nameOfIncarnation(incarnation) === id,
      );
    const wanted = to === null || called(to).length > 0 ? called(to) : called(nameInUp(to));
    let failure: unknown = null;
    for (const { incarnation, url } of wanted) {
      try {
        await moveTo({ computeId: incarnation, url });
        return { name, to: nameOfIncarnation(incarnation), url };
      } catch (error) {
        if (!isTidemarkError(error)) throw error;
        failure = error;
      }
    }
    if (failure !== null) throw failure;
    const { incarnation } = this.#options;
    if (to !== null && [incarnation, nameOfIncarnation(incarnation)].includes(to)) {
      throw new TidemarkError('UNAVAILABLE', `compute node '${to}' is already the primary of '${name}'`, {
        nextStep: 'To move the volume, name another compute node.',
      });
    }
    throw new TidemarkError(
      'UNAVAILABLE',
      to === null ? 'there is no other compute node' : `there is no other compute node '${to}'`,
      { nextStep: 'List them with `tidemark status`.' },
    );
  }

  /** A primary without a quorum cannot read the register of compute nodes, but needs a successor most. */
  #candidates(cause: FailoverCause): Promise<readonly Candidate[]> {
    const { computeNodes, running, timers } = this.#options;
    // The cached list may lack a node that has just started. `leave` refreshes it once for all volumes.
    if (cause === 'stop') return computeNodes.others();
    const listing: Promise<readonly Candidate[]> = computeNodes.others(0);
    const known = (running?.() ?? []).map(({ computeId, url }) => ({ incarnation: computeId, url }));
    if (known.length === 0) return listing;
    return within(timers, deadlinesOf(timers).silentMs, listing, known);
  }

  /** Rejects if `next` is unreachable or fails to take over. The next request then triggers a takeover. */
  async #moveTo(guard: SlotGuard, name: string, next: Peer, cause: FailoverCause): Promise<void> {
    const { incarnation, peers, timers, logger } = this.#options;
    const link = await peers.to(next);
    const { drainMs } = deadlinesOf(timers);
    const volume = await guard.current();
    // The drain of a copy in a secondary region cannot be called off, so it waits until `next` has accepted.
    const drained = volume?.mode?.kind === 'secondary' ? undefined : volume?.engine;
    await drained?.drain(drainMs);
    const taking = link.take(name, incarnation, cause);
    await taking.hasBegun.catch(async (error: unknown) => {
      await drained?.tryDrain(0, () => false);
      throw error;
    });
    const to = nameOfIncarnation(next.computeId);
    logger.log('info', 'planned failover of a volume', { volume: name, to, cause });
    guard.directTo(next);
    using _ = deferred(() => guard.directTo(null));
    if (drained === undefined) await guard.drain(drainMs);
    await guard.close(
      new Deposed('failover', `volume '${name}' has moved to compute node ${to} at ${next.url}`, {
        nextStep: RETRY_ADVICE,
      }),
    );
    await taking.isOver;
  }

  /**
   * Moves the volumes that are open here, also those that are just being opened or reopened. The other nodes take
   * turns. The volumes whose move has not begun in time are closed, and their next request opens them elsewhere.
   */
  async leave(): Promise<void> {
    const { volumes, computeNodes, locator, timers, logger } = this.#options;
    // If the departure cannot be recorded, no other node could take a volume over either.
    const next = (await computeNodes.leave()) ? await computeNodes.others(0).catch(() => null) : null;
    if (next === null) {
      logger.log(
        'info',
        'stopping without planned failovers, because too few storage nodes answered in time',
      );
      return;
    }
    if (next.length === 0) return;
    locator.leaveTo(next.map(({ incarnation, url }) => ({ computeId: incarnation, url })));
    volumes.beginStop();
    const { waiting, sleeping } = this.#planLeave();
    let turn = 0;
    const moveWaiting = async (): Promise<void> => {
      for (let name = waiting.shift(); name !== undefined; name = waiting.shift())
        await this.#giveUp(name, (guard, moved) =>
          this.#move(moved, null, 'stop', (peer) => this.#moveTo(guard, moved, peer, 'stop'), turn++),
        );
    };
    const closeRest = (): Promise<void> => this.#closeAll([...waiting.splice(0), ...sleeping]);
    let closing: Promise<void> | undefined;
    const late = timers.after(deadlinesOf(timers).drainMs, () => {
      closing = closeRest();
    });
    await Promise.all(Array.from({ length: MOVES_AT_ONCE }, moveWaiting));
    late.cancel();
    await (closing ?? closeRest());
  }

  /** Orders the volumes to move. Many sleeping ones are left out, because their takeovers would delay clients. */
  #planLeave(): { readonly waiting: string[]; readonly sleeping: readonly string[] } {
    const { volumes } = this.#options;
    const names = volumes.names();
    const [managed, used, sleeping]: [string[], string[], string[]] = [[], [], []];
    for (const name of names) {
      const { volume } = volumes.stateOf(name);
      // Deployments and replication to other regions need a primary even without requests.
      if (volume?.mode?.manager != null) managed.push(name);
      else if (names.length > MOVES_AT_ONCE && volume?.engine.isAsleep === true) sleeping.push(name);
      else used.push(name);
    }
    return { waiting: [...managed, ...used], sleeping };
  }

  async #closeAll(names: readonly string[]): Promise<void> {
    const { timers, logger } = this.#options;
    if (names.length === 0) return;
    logger.log('info', 'closing the remaining volumes; other compute nodes open them on demand', {
      count: names.length,
    });
    const reason = new Deposed('failover', "the volume's primary is stopping", { nextStep: RETRY_ADVICE });
    const close = async (guard: SlotGuard): Promise<void> => {
      await guard.drain(deadlinesOf(timers).drainMs);
      await guard.close(reason);
    };
    const closing: Promise<void>[] = [];
    for await (const slice of inSlices(timers, names))
      for (const name of slice) closing.push(this.#giveUp(name, close));
    await Promise.all(closing);
  }

  /** Runs `work` if the volume is still open here, and logs its failure. */
  #giveUp(name: string, work: (guard: SlotGuard, name: string) => Promise<unknown>): Promise<void> {
    const { volumes, logger } = this.#options;
    return volumes
      .transition(name, 'failover', async (guard) => {
        if ((await guard.current()) !== null) await work(guard, name);
      })
      .catch((error: unknown) =>
        logger.log('warn', 'closing a volume without a new primary', { volume: name, error }),
      );
  }
}

/** `tidemark up` names its compute nodes compute, compute-2, …, so users also try compute-1. */
function nameInUp(id: string): string {
  return id === 'compute-1' ? 'compute' : id;
}
