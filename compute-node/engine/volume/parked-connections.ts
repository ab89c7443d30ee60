/**
 * libSQL's clients open a stream for nearly every statement. When such a stream closes, the SQL thread keeps its
 * connection for a second or two, and the volume's next stream takes it over. That spares both threads three messages.
 *
 * Invariants
 * 1. A parked connection belongs to one engine, and ends with it. A stream reaches that engine as any new stream does,
 *    so no check of a name, a token or a block is skipped.
 * 2. Only a client with the same rights gets the connection.
 * 3. A parked connection is no use of its volume, and gives way to any connection that needs its place.
 */
import type { ConnectOptions } from '../api.ts';
import type { ConnectionPlace } from './client-connection.ts';

const SWEEP_MS = 1_000;
/** A parked connection is small, because it rarely has a SQLite handle. */
export const MAX_PARKED = { volume: 128, process: 4_096 };

interface Parked extends ConnectionPlace {
  readonly options: ConnectOptions;
  readonly sweep: number;
}

export class ParkedConnections {
  static readonly #watched = new Set<ParkedConnections>();
  static #total = 0;
  static #sweeps = 0;
  static #timer: NodeJS.Timeout | null = null;
  /** Oldest first. */
  readonly #parked: Parked[] = [];
  readonly #disconnect: (place: ConnectionPlace) => void;

  constructor(disconnect: (place: ConnectionPlace) => void) {
    this.#disconnect = disconnect;
  }

  /** Returns false if the caller must disconnect instead. */
  park({ id, slot, threadOptions }: ConnectionPlace, options: ConnectOptions): boolean {
    if (!isOfClient(options)) return false;
    if (this.#parked.length >= MAX_PARKED.volume || ParkedConnections.#total >= MAX_PARKED.process)
      return false;
    this.#parked.push({ id, slot, threadOptions, options, sweep: ParkedConnections.#sweeps });
    ParkedConnections.#total += 1;
    ParkedConnections.#watched.add(this);
    ParkedConnections.#timer ??= setInterval(ParkedConnections.#sweep, SWEEP_MS).unref();
    return true;
  }

  /** The caller renews the connection before its first batch. */
  take(wanted: ConnectOptions): ConnectionPlace | null {
    if (!isOfClient(wanted)) return null;
    const at = this.#parked.findLastIndex(
      ({ options }) => options.role === wanted.role && options.readonly === wanted.readonly,
    );
    if (at < 0) return null;
    ParkedConnections.#total -= 1;
    return this.#parked.splice(at, 1)[0] ?? null;
  }

  /** Disconnects all but the newest `count`. */
  trim(count: number): void {
    for (const parked of this.#parked.splice(0, this.#parked.length - count)) {
      ParkedConnections.#total -= 1;
      this.#disconnect(parked);
    }
    if (count === 0) ParkedConnections.#watched.delete(this);
  }

  static #sweep(): void {
    const current = ParkedConnections.#sweeps++;
    for (const volume of ParkedConnections.#watched)
      volume.trim(volume.#parked.filter(({ sweep }) => sweep === current).length);
    if (ParkedConnections.#total > 0) return;
    clearInterval(ParkedConnections.#timer ?? undefined);
    ParkedConnections.#timer = null;
  }
}

/** Tidemark's own connections ignore blocks or limits. */
export function isOfClient({ isInternal, isApplier, isProbe }: ConnectOptions): boolean {
  return !(isInternal || isApplier || isProbe);
}
