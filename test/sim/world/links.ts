/**
 * The network. Each ordered pair of processes has a link with its delays and current faults. A fault adds to
 * a link's counters and subtracts from them when it ends, so any number of faults can overlap.
 */
import type { SimProcess } from './process.ts';
import type { Chance } from './random.ts';
import type { World } from './world.ts';

export interface Link {
  readonly from: string;
  readonly to: string;
  /** The factor by which this link is slower than a typical one. */
  readonly factor: number;
  /** While positive, nothing arrives. */
  cuts: number;
  /** While positive, messages on streams wait, and neither end notices. */
  stalls: number;
  /** The fractions of unary messages that are lost and duplicated. */
  loss: number;
  duplication: number;
  /** The maximum random delay that is added to each message. It reorders unary messages. */
  jitterMs: number;
  /** The typical extra delay, which has a heavy tail. */
  slownessMs: number;
  /** The transmission time per byte. */
  msPerByte: number;
  /** When a fault was last added or removed. */
  changedAtMs: number;
}

/** An open connection, which is notified of changes to links and processes. */
export interface Watcher {
  onLinksChanged(): void;
  onStopped(process: SimProcess): void;
  onEnded(process: SimProcess): void;
  /** Breaks the connection if it is between these two processes. */
  onReset(one: string, other: string): void;
}

/** A run's network without faults. */
export interface NetworkShape {
  /** The delay of one message on a typical link. */
  readonly typicalMs: number;
  readonly longestMs: number;
}

/** The largest factor by which a healthy link may be slower than a typical one. */
const SLOWEST_LINK = 12;
const LONGEST_SLOW_DELAY_MS = 3_000;

export class Links {
  readonly #world: World;
  readonly #chance: Chance;
  readonly #shape: NetworkShape;
  #links = new Map<string, Link>();
  readonly watchers = new Set<Watcher>();

  constructor(world: World, shape: NetworkShape, stream = 'network') {
    this.#world = world;
    this.#shape = shape;
    this.#chance = world.chance(stream);
  }

  /** Returns the same network for unary calls that draw their delays and losses from another random stream. */
  withStream(stream: string): Links {
    const view = new Links(this.#world, this.#shape, stream);
    view.#links = this.#links;
    return view;
  }

  between(from: string, to: string): Link {
    const key = `${from}>${to}`;
    let link = this.#links.get(key);
    if (link === undefined) {
      link = {
        from,
        to,
        factor: this.#world.chance(`link ${key}`).heavyTailed(0.5, SLOWEST_LINK),
        cuts: 0,
        stalls: 0,
        loss: 0,
        duplication: 0,
        jitterMs: 0,
        slownessMs: 0,
        msPerByte: 0,
        changedAtMs: 0,
      };
      this.#links.set(key, link);
    }
    return link;
  }

  /** Adds a fault to links or removes it, and notifies the open connections. */
  change(links: readonly Link[], apply: (link: Link) => void): void {
    for (const link of links) {
      apply(link);
      link.changedAtMs = this.#world.nowMs;
    }
    for (const watcher of [...this.watchers]) watcher.onLinksChanged();
  }

  resetBetween(one: string, other: string): void {
    for (const watcher of [...this.watchers]) watcher.onReset(one, other);
  }

  /** Notifies connections when the process is paused or ends. */
  watch(process: SimProcess): void {
    process.onStopped = () => {
      for (const watcher of [...this.watchers]) watcher.onStopped(process);
    };
    process.onEnded = () => {
      for (const watcher of [...this.watchers]) watcher.onEnded(process);
    };
  }

  /** True if neither direction has had a fault since `sinceMs`. */
  isCleanSince(one: string, other: string, sinceMs: number): boolean {
    return [this.between(one, other), this.between(other, one)].every(
      (link) =>
        link.changedAtMs <= sinceMs &&
        link.cuts + link.stalls + link.loss + link.jitterMs + link.slownessMs + link.msPerByte < 1e-9,
    );
  }

  delayMs(link: Link, sizeBytes: number): number {
    const chance = this.#chance;
    let delayMs = 0.02 + chance.heavyTailed(this.#shape.typicalMs * link.factor, this.#shape.longestMs);
    if (link.jitterMs > 0) delayMs += chance.next() * link.jitterMs;
    if (link.slownessMs > 0) delayMs += chance.heavyTailed(link.slownessMs, LONGEST_SLOW_DELAY_MS);
    return delayMs + link.msPerByte * sizeBytes;
  }

  /** Decides whether a unary message is lost. */
  loses(link: Link): boolean {
    return link.cuts > 0 || (link.loss > 0 && this.#chance.chance(link.loss));
  }

  duplicates(link: Link): boolean {
    return link.duplication > 0 && this.#chance.chance(link.duplication);
  }

  between01(): number {
    return this.#chance.next();
  }

  get world(): World {
    return this.#world;
  }
}
