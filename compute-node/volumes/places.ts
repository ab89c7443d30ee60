/**
 * Where a volume's programs can run: here, when this compute node holds it, else at the one that does. Nobody
 * takes a volume over before somebody needs a holder; then whoever was asked does.
 */
import type { Role } from '../../src/access/roles.ts';
import { isTidemarkError, type TidemarkError } from '../../src/base/errors.ts';
import type { Clock, Timers } from '../../src/env/env.ts';
import { VolumeHeld } from '../cluster/io/holder.ts';
import { pause } from '../cluster/io/pause.ts';
import type { EngineConnection } from '../engine/api.ts';
import type { PeerLinks } from '../peers/links.ts';
import type { Peer } from '../peers/messages.ts';
import type { FollowedVolume, FollowedVolumes } from './followed-volumes.ts';
import type { HandOvers } from './hand-overs.ts';
import type { OpenVolumes } from './open.ts';

/** How long a volume may be without a holder before whoever needs one is told. */
const HOLDER_TIMEOUT_MS = 15_000;
/** How long who wants to read here waits for that to be possible; then the holder answers. */
const FOLLOW_TIMEOUT_MS = 5_000;
/** Between two looks for one. */
const RETRY_MS = 25;

export interface VolumePlacesOptions {
  /** Of this compute node. */
  readonly life: string;
  readonly volumes: Pick<OpenVolumes, 'get' | 'peek'>;
  readonly peers: PeerLinks;
  readonly followed: Pick<FollowedVolumes, 'peek' | 'whenOpen'>;
  readonly handOvers: Pick<HandOvers, 'underWay'>;
  readonly clock: Clock;
  readonly timers: Timers;
}

/** A connection where the volume can be written to. */
export interface HolderConnection {
  readonly connection: EngineConnection;
  readonly isHere: boolean;
}

export class VolumePlaces {
  readonly #options: VolumePlacesOptions;
  /** As they were found last. */
  readonly #holders = new Map<string, Peer>();
  #successors: readonly Peer[] = [];

  constructor(options: VolumePlacesOptions) {
    this.#options = options;
  }

  /**
   * Waits while the volume changes hands. Rejects VOLUME_NOT_FOUND, NO_QUORUM, and what else opening a volume
   * can meet.
   */
  async connect(name: string, role: Role): Promise<HolderConnection> {
    const { clock, timers } = this.#options;
    const untilMs = clock.now().monotonicMs + HOLDER_TIMEOUT_MS;
    for (;;) {
      try {
        return await this.#tryConnect(name, role);
      } catch (error) {
        if (!isPassing(error) || clock.now().monotonicMs >= untilMs) throw error;
        await pause(timers, RETRY_MS);
      }
    }
  }

  /** Who was found to hold it does not any more. `next`: who is to have it; null: that is not known. */
  hasMoved(name: string, next: Peer | null): void {
    if (next === null) this.#holders.delete(name);
    else this.#holders.set(name, next);
  }

  /** This compute node is stopping: what it does not hold any more is opened at one of these. */
  leaveTo(successors: readonly Peer[]): void {
    this.#successors = successors;
  }

  /**
   * The target of a planned failover that is under way; null: there is none. Cached primaries are not shared:
   * two nodes with outdated entries would send requests to each other forever.
   */
  nextHolder(name: string): Peer | null {
    return this.#options.handOvers.underWay(name)?.next ?? null;
  }

  /** Between two attempts to find a volume's holder. */
  rest(): Promise<void> {
    return pause(this.#options.timers, RETRY_MS);
  }

  /** Where it can be read without its holder; null: nowhere, now. */
  follower(name: string): FollowedVolume | null {
    const holder = this.#holders.get(name);
    return holder === undefined ? null : this.#options.followed.peek(name, holder);
  }

  /** As `follower`, which may be on its way. */
  async whenFollowed(name: string): Promise<FollowedVolume | null> {
    const holder = this.#holders.get(name);
    return holder === undefined ? null : this.#options.followed.whenOpen(name, holder, FOLLOW_TIMEOUT_MS);
  }

  /** Of a volume that is not held here, as it was found last. */
  holderOf(name: string): Peer | null {
    return this.#holders.get(name) ?? null;
  }

  async #connectAtSuccessor(name: string, role: Role): Promise<HolderConnection> {
    const { peers, life } = this.#options;
    let failure: unknown = null;
    for (const successor of this.#successors) {
      try {
        const link = await peers.to(successor);
        await link.take(name, life).isOver;
        this.#holders.set(name, successor);
        return { connection: link.connect(name, role), isHere: false };
      } catch (error) {
        failure = error;
      }
    }
    throw failure;
  }

  async #tryConnect(name: string, role: Role): Promise<HolderConnection> {
    const { volumes, peers, handOvers } = this.#options;
    const moving = handOvers.underWay(name);
    if (moving !== null) this.#holders.set(name, moving.next);
    const isHere = moving === null && volumes.peek(name) !== null;
    const known = isHere ? undefined : this.#holders.get(name);
    if (known !== undefined) {
      const link = await peers.to(known).catch(() => null);
      if (link !== null) return { connection: link.connect(name, role), isHere: false };
      this.#holders.delete(name);
    }
    if (!isHere && this.#successors.length > 0) return this.#connectAtSuccessor(name, role);
    try {
      const { engine } = await volumes.get(name);
      this.#holders.delete(name);
      return { connection: await engine.connect({ readonly: false, role }), isHere: true };
    } catch (error) {
      if (!(error instanceof VolumeHeld)) throw error;
      const link = await peers.to(error.holder);
      this.#holders.set(name, error.holder);
      return { connection: link.connect(name, role), isHere: false };
    }
  }
}

/** The volume is changing hands: somebody has it in a moment. */
function isPassing(error: unknown): error is TidemarkError {
  return isTidemarkError(error, 'DEPOSED') || isTidemarkError(error, 'UNAVAILABLE');
}
