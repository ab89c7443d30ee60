/**
 * Routes a client's connection to a volume. Batches run on this node or are forwarded to the primary, and a
 * read replica may serve plain reads. During a failover the client notices only a pause.
 *
 * Invariants
 * 1. A batch is classified as a whole, by its text, before any of it is prepared. It runs at the primary
 *    unless it is clearly a read, outside a transaction, on a connection without session state.
 * 2. A batch is retried only if none of its output has reached the client, and none of it can have committed.
 * 3. Reads are monotonic: a connection never sees an older state than before, wherever it reads.
 */
import type { Role } from '../../../src/access/roles.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { Clock } from '../../../src/env/env.ts';
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';
import type {
  EngineConnection,
  ProgramResult,
  RunOptions,
  StatementDescription,
  Step,
} from '../../engine/api.ts';
import { isReadBatch, isReadProgram } from '../../peers/classify-batch.ts';
import type { Peer } from '../../peers/messages.ts';
import { NotBegun } from '../../peers/remote-connection.ts';
import type { FollowedVolume } from './read-replicas.ts';
import { GivenOut } from './output-buffer.ts';
import type { HolderConnection, VolumePlaces } from './locator.ts';

/** How long a batch is retried while primaries keep changing. */
const REPEAT_TIMEOUT_MS = 15_000;
/** How long a read waits for the replica to catch up before it goes to the primary. */
const CATCH_UP_MS = 250;
/** Errors of a replica that the primary may not have, so the read is retried there. */
const FOLLOWERS_TROUBLE: ReadonlySet<string> = new Set([
  'GONE',
  'CUT',
  'NO_QUORUM',
  'UNAVAILABLE',
  'DEPOSED',
  'TIMEOUT',
  'SQLITE_READONLY',
]);

export interface HowRouted {
  readonly isNearby: boolean;
  readonly role: Role;
}

export type Places = Pick<
  VolumePlaces,
  'connect' | 'hasMoved' | 'rest' | 'holderOf' | 'follower' | 'whenFollowed'
>;

/**
 * Routes to a point in time, which is always read locally and may be closed while its connections are idle.
 */
export function onlyHere(connect: () => Promise<EngineConnection>): Places {
  return {
    connect: async () => ({ connection: await connect(), isHere: true }),
    hasMoved: () => undefined,
    rest: async () => undefined,
    holderOf: () => null,
    follower: () => null,
    whenFollowed: async () => null,
  };
}

type Consistency = Omit<RunOptions, 'onEvent'>;

interface RoutedProgram {
  /** True if the connection had session state or an open transaction when the batch arrived. */
  readonly isBound: boolean;
  /** Returns true if the batch is read-only, so it has no lasting effect whatever its outcome. */
  readonly isRead: () => boolean;
  readonly signal?: AbortSignal | undefined;
  readonly output?: GivenOut;
}

export class RoutedConnection implements EngineConnection {
  readonly #places: Places;
  readonly #clock: Clock;
  readonly #name: string;
  /** True if the client wants local reads, so the primary is contacted only when necessary. */
  readonly #isNearby: boolean;
  /** The client's role at the primary. Replicas need no role, because every role may read. */
  readonly #role: Role;
  #holder: HolderConnection | null;
  #reading: { readonly volume: FollowedVolume; readonly connection: EngineConnection } | null = null;
  /** True if the connection to the primary was replaced and the session has not been notified yet. */
  #isReplaced = false;
  #seenLsn: Lsn = NO_LSN;
  #isClosed = false;

  static async open(
    places: Places,
    clock: Clock,
    name: string,
    how: HowRouted = { isNearby: false, role: 'admin' },
  ): Promise<RoutedConnection> {
    const isFollowed = how.isNearby && places.holderOf(name) !== null;
    const holder = isFollowed ? null : await places.connect(name, how.role);
    return new RoutedConnection(places, clock, name, how, holder);
  }

  private constructor(
    places: Places,
    clock: Clock,
    name: string,
    { isNearby, role }: HowRouted,
    holder: HolderConnection | null,
  ) {
    this.#places = places;
    this.#clock = clock;
    this.#name = name;
    this.#isNearby = isNearby;
    this.#role = role;
    this.#holder = holder;
  }

  get isAutocommit(): boolean {
    return this.#holder?.connection.isAutocommit ?? true;
  }

  /** True if the primary's connection has ended. The next batch fails or continues at the next primary. */
  get hasEnded(): boolean {
    return this.#holder?.connection.hasEnded ?? false;
  }

  get hasState(): boolean {
    return this.#holder?.connection.hasState ?? false;
  }

  get holdsWriterLock(): boolean {
    return this.#holder?.connection.holdsWriterLock ?? false;
  }

  get holdsUpWriters(): boolean {
    return this.#holder?.connection.holdsUpWriters ?? false;
  }

  run(steps: readonly Step[], options: RunOptions): Promise<ProgramResult> {
    const isBound = this.#isBound;
    const mayBeHere = this.#holder?.isHere ?? !this.#isNearby;
    if (isBound || mayBeHere) return this.#runAtHolder(steps, options, isBound);
    return isReadProgram(steps)
      ? this.#readNearby(steps, options)
      : this.#runAtHolder(steps, options, isBound);
  }

  runScript(sql: string, options: Consistency): Promise<ProgramResult> {
    const isBound = this.#isBound;
    const call = async (connection: EngineConnection): Promise<ProgramResult> => {
      this.#reportReplacement(options);
      return this.#noteSeen(await connection.runScript(sql, options));
    };
    return this.#atHolder(call, { isBound, isRead: () => false, signal: options.signal });
  }

  describe(sql: string): Promise<StatementDescription> {
    const call = (connection: EngineConnection): Promise<StatementDescription> => connection.describe(sql);
    return this.#atHolder(call, { isBound: this.#isBound, isRead: () => true });
  }

  renew(): void {
    this.#isReplaced = false;
    this.#seenLsn = NO_LSN;
    this.#holder?.connection.renew();
    this.#reading?.connection.renew();
  }

  interrupt(): void {
    this.#holder?.connection.interrupt();
    this.#reading?.connection.interrupt();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const connections = [this.#holder?.connection, this.#reading?.connection];
    await Promise.all(connections.map((connection) => connection?.close()));
  }

  /** True if session state or an open transaction prevents rerouting. */
  get #isBound(): boolean {
    return this.hasState || !this.isAutocommit;
  }

  async #readNearby(steps: readonly Step[], options: RunOptions): Promise<ProgramResult> {
    const follower =
      this.#places.follower(this.#name) ??
      (this.#isNearby ? await this.#places.whenFollowed(this.#name) : null);
    const result = follower === null ? null : await this.#readAt(follower, steps, options);
    if (result !== null) return result;
    options.onRestart?.();
    return this.#runAtHolder(steps, options, false);
  }

  /** Runs a read on the replica. Returns null if no output was sent and the primary must run it instead. */
  async #readAt(
    follower: FollowedVolume,
    steps: readonly Step[],
    options: RunOptions,
  ): Promise<ProgramResult | null> {
    const { consistency, minLsn = NO_LSN, maxStalenessMs = 0 } = options;
    const newest = consistency === 'strong' ? await follower.askRecent(maxStalenessMs) : NO_LSN;
    if (newest === null) return null;
    const wanted = Math.max(newest, minLsn, this.#seenLsn) as Lsn;
    if (!(await follower.log.reaches(wanted, CATCH_UP_MS))) return null;
    const isBatch = isReadBatch(steps);
    const output = new GivenOut(options, { withheld: FOLLOWERS_TROUBLE, gathers: isBatch });
    let isAtRest = !isBatch;
    try {
      const connection = await this.#readingAt(follower);
      const { lsn, isAutocommit } = await connection.run(steps, {
        ...options,
        consistency: 'snapshot',
        onEvent: output.onEvent,
      });
      isAtRest = isAutocommit;
      if (output.isWithheld) return null;
      if (isBatch) await output.flush();
      return this.#noteSeen({ lsn, isAutocommit: true });
    } catch (error) {
      if (output.hasGiven || !isTidemarkError(error) || isTidemarkError(error, 'INTERRUPTED')) throw error;
      return null;
    } finally {
      // An aborted batch may have left its transaction open, which would pin later reads to its read point.
      if (!isAtRest) {
        void this.#reading?.connection.close();
        this.#reading = null;
      }
    }
  }

  #noteSeen(result: ProgramResult): ProgramResult {
    if (result.lsn > this.#seenLsn) this.#seenLsn = result.lsn;
    return result;
  }

  async #readingAt(volume: FollowedVolume): Promise<EngineConnection> {
    if (this.#reading?.volume === volume) return this.#reading.connection;
    const before = this.#reading;
    const connection = await volume.connect();
    this.#reading = { volume, connection };
    void before?.connection.close();
    if (this.#isClosed) await connection.close();
    return connection;
  }

  #runAtHolder(steps: readonly Step[], options: RunOptions, isBound: boolean): Promise<ProgramResult> {
    const output = new GivenOut(options);
    const given = { ...options, onEvent: output.onEvent };
    const call = async (connection: EngineConnection): Promise<ProgramResult> => {
      this.#reportReplacement(options);
      return this.#noteSeen(await connection.run(steps, given));
    };
    return this.#atHolder(call, {
      isBound,
      isRead: () => isReadProgram(steps),
      signal: options.signal,
      output,
    });
  }

  async #atHolder<T>(call: (connection: EngineConnection) => Promise<T>, program: RoutedProgram): Promise<T> {
    let untilMs: number | null = null;
    for (let attempt = 1; ; attempt += 1) {
      const { connection } = this.#holder ?? (await this.#connect());
      try {
        return await call(connection);
      } catch (error) {
        const nowMs = this.#clock.now().monotonicMs;
        untilMs ??= nowMs + REPEAT_TIMEOUT_MS;
        const isWanted = !this.#isClosed && program.signal?.aborted !== true && nowMs < untilMs;
        if (!isWanted || !mayBeginAnew(error, program, connection)) {
          // Forget the cached primary, so that the next request looks it up.
          if (connection.hasEnded && this.#holder?.isHere === false) this.#places.hasMoved(this.#name, null);
          throw error;
        }
        program.output?.discard();
        if (attempt > 1) await this.#places.rest();
        // Older releases send outdated hints. After one hint, the storage nodes are asked for the primary.
        this.#leaveHolder(connection, attempt === 1 && error instanceof NotBegun ? error.next : null);
      }
    }
  }

  async #connect(): Promise<HolderConnection> {
    const holder = await this.#places.connect(this.#name, this.#role);
    if (this.#isClosed) {
      await holder.connection.close();
      throw new TidemarkError('INTERRUPTED', 'the connection was closed');
    }
    this.#holder = holder;
    return holder;
  }

  #leaveHolder(connection: EngineConnection, next: Peer | null): void {
    if (this.#holder?.connection !== connection) return;
    if (!this.#holder.isHere) this.#places.hasMoved(this.#name, next);
    this.#holder = null;
    this.#isReplaced = true;
    void connection.close();
  }

  #reportReplacement({ onReconnect }: Consistency): void {
    if (!this.#isReplaced) return;
    this.#isReplaced = false;
    onReconnect?.();
  }
}

/** Returns true if a retry satisfies invariant 2 and would lose no session state. */
function mayBeginAnew(error: unknown, program: RoutedProgram, { hasEnded }: EngineConnection): boolean {
  if (program.isBound || program.output?.hasGiven === true) return false;
  if (error instanceof NotBegun || isTidemarkError(error, 'DEPOSED')) return true;
  return hasEnded && isTidemarkError(error, 'UNAVAILABLE') && program.isRead();
}
