/** The links over which a secondary region forwards SQL: one per volume and primary region, opened on demand. */
import type { Role } from '../../../../src/access/roles.ts';
import type { Timer, Timers } from '../../../../src/env/env.ts';
import type { EngineConnection } from '../../../engine/api.ts';
import { PeerLink } from '../../../peers/link.ts';
import { SQL_SILENT_AFTER_MS } from '../link/limits.ts';
import type { Regions } from '../link/messages.ts';
import { type CopyId, regionOf } from '../link/roster.ts';
import type { GlobalState } from '../link/state.ts';
import type { Rank } from '../link/tenures.ts';
import { linkIdOf } from './link-id.ts';

/** A link is closed once two consecutive checks, at this interval, find it without connections. */
const IDLE_CHECK_MS = 30_000;

export interface ForwardedConnection {
  readonly connection: EngineConnection;
  /** The tenure for which it was opened. Its results have the LSNs of that tenure's primary region. */
  readonly tenure: Rank;
  /** Makes later connections use a new link, because this one no longer leads to the volume's primary. */
  retireLink(): void;
}

export class SqlLinks {
  readonly #regions: Regions;
  readonly #timers: Timers;
  readonly #incarnation: string;
  /** The links for new connections, by their ids. */
  readonly #current = new Map<string, Promise<PeerLink>>();
  readonly #open = new Set<PeerLink>();
  #isClosed = false;

  constructor(regions: Regions, timers: Timers, incarnation: string) {
    this.#incarnation = incarnation;
    this.#regions = regions;
    this.#timers = timers;
  }

  /** Rejects with UNAVAILABLE or the other region's error. */
  async connect(name: string, state: GlobalState, role: Role): Promise<ForwardedConnection> {
    const { pair, copy, number, primary } = state;
    const opening = this.#linkTo(name, state, primary);
    const connection = (await opening).connect(name, role);
    return {
      connection,
      tenure: { number, primary },
      retireLink: () => this.#forget(linkIdOf(pair, copy, primary), opening),
    };
  }

  /** Opens the link ahead of a switchover, so that its handshake does not lengthen the pause. */
  prepare(name: string, state: GlobalState, to: CopyId): void {
    this.#linkTo(name, state, to).catch(() => undefined);
  }

  close(): void {
    this.#isClosed = true;
    for (const link of [...this.#open]) link.close();
  }

  #linkTo(name: string, { pair, copy }: GlobalState, to: CopyId): Promise<PeerLink> {
    const id = linkIdOf(pair, copy, to);
    const known = this.#current.get(id);
    if (known !== undefined) return known;
    const opening: Promise<PeerLink> = this.#regions
      .dial(regionOf(to), name, id, this.#incarnation)
      .then((channel) => {
        let wasIdle = false;
        const idleCheck: Timer = this.#timers.every(IDLE_CHECK_MS, () => {
          const isIdle = link.running.length === 0;
          if (isIdle && wasIdle) link.close();
          wasIdle = isIdle;
        });
        const onClosed = (): void => {
          idleCheck.cancel();
          this.#open.delete(link);
          this.#forget(id, opening);
        };
        const link: PeerLink = new PeerLink({
          channel,
          timers: this.#timers,
          onClosed,
          silentAfterMs: SQL_SILENT_AFTER_MS,
        });
        this.#open.add(link);
        if (this.#isClosed) link.close();
        return link;
      });
    this.#current.set(id, opening);
    opening.catch(() => this.#forget(id, opening));
    return opening;
  }

  #forget(id: string, opening: Promise<PeerLink>): void {
    if (this.#current.get(id) === opening) this.#current.delete(id);
  }
}
