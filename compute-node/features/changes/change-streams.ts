/** Opens the change streams of a compute node (docs/internals/changes.md). */

import { beforeSwitch } from '../../timelines/name-history.ts';
import { readCloneOrigin } from '../../timelines/origin.ts';
import { badRequest, isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { Shares } from '../../../src/base/fair-shares.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { PointInTime } from '../../../src/timeline/point-in-time.ts';
import { retryUntilDeadline } from '../../cluster/io/retry.ts';
import type { ScratchLimits } from '../../engine/scratch/scratch-space.ts';
import { CommitReader } from '../../log/read/io/commit-reader.ts';
import type { HistoryOptions } from '../../log/read/io/pull-history.ts';
import { volumeDropped } from '../../log/write/writer-errors.ts';
import type { ComputeContext } from '../../timelines/context.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import type { TimelinesOnNode } from '../../timelines/timelines.ts';
import { readRetention } from '../../cluster/io/volume-registers.ts';
import { isSameName } from '../../engine/sql/names.ts';
import { readEntries } from '../diff/identity/stored-schema.ts';
import { pagesAt } from '../../timelines/changed-pages/point-pages.ts';
import { ChangeStream } from './change-stream.ts';
import type { StreamStart } from './decoder/messages.ts';
import { DecoderThreads } from './decoder-threads.ts';
import { type ChangeCursor, formatCursor } from './format/cursor.ts';
import type { ChangeFormat } from './format/encoder.ts';
import type { CommitSummary } from './format/events.ts';
import { parseLines } from './format/parse-lines.ts';
import { LiveEnd, type LiveEndContext, type NameChecks, OUTAGE_TIMEOUT_MS, RETRY_MS } from './live-end.ts';
import { NetChanges } from './net-changes.ts';
import { checkCursor, cursorAt, endOf, parseStart } from './start-position.ts';
import { StateReader } from './state-reader.ts';
import {
  type ConfirmedPoint,
  ContinuedStream,
  type Crossing,
  confirmName,
  openCrossing,
  switchFrom,
} from './switches.ts';

/** The limit on live streams, and separately on bounded ones. Each has a thread and a page cache. */
const MAX_STREAMS = 32;
/** One client's share of them. Without tokens, all clients count as one. */
const MAX_STREAMS_PER_CLIENT = 16;
/** The limit on readers of net changes. Each deployment has one, with a thread. */
const MAX_NET_READERS = 64;

export interface ChangeStreamOptions {
  /** A cursor or a point in time. Without it, the stream starts now. */
  readonly from?: string | undefined;
  /** Begins with all rows at the starting point. It is ignored if `from` is a cursor. */
  readonly snapshot?: boolean | undefined;
  /** The tables to stream. If absent or empty, all are streamed except shadow tables. */
  readonly tables?: readonly string[] | undefined;
  /** Merges the commits that are waiting for the consumer into one. */
  readonly net?: boolean | undefined;
  readonly format?: ChangeFormat | undefined;
  /** Ends the stream at this point in time, or for null at the newest commit. If absent, the stream is live. */
  readonly to?: PointInTime | null | undefined;
  /** The identity of the client's token. */
  readonly subject?: string | undefined;
}

export interface CommitRange {
  /** A cursor or a point in time. The range begins after it. */
  readonly from: string;
  /** The last point in time of the range, or null for now. */
  readonly to: PointInTime | null;
  readonly tables?: readonly string[] | undefined;
}

export interface ChangeStreamsContext extends Omit<LiveEndContext, 'volumes' | 'names'>, ComputeContext {
  readonly timelines: Pick<TimelinesOnNode, 'resolve' | 'resolveKept'>;
  /** The built SQL worker. The decoder's module is found relative to it. */
  readonly workerUrl: URL;
  readonly scratchLimits: ScratchLimits;
}

interface StreamUser {
  readonly name: string;
  readonly subject: string;
}

export class ChangeStreams {
  readonly #context: ChangeStreamsContext;
  readonly #threads: DecoderThreads;
  /** The open streams, with their volumes and the subjects of their clients. */
  readonly #live = new Map<ChangeStream, StreamUser>();
  readonly #bounded = new Map<ChangeStream, StreamUser>();
  /** The followed volumes, by id. */
  readonly #ends = new Map<string, LiveEnd>();
  readonly #netReaders = new Set<NetChanges>();
  #isClosed = false;

  constructor(context: ChangeStreamsContext) {
    this.#context = context;
    this.#threads = new DecoderThreads(
      new URL('features/changes/decoder/worker.js', context.workerUrl),
      context.scratchLimits,
      context.timers,
    );
  }

  /**
   * The caller must iterate over the stream or close it. Rejects as `Timelines.resolve` does, and with
   * BAD_REQUEST, VOLUME_DROPPED, CUT, GONE, OVERLOADED or UNSUPPORTED.
   */
  async open(name: string, options: ChangeStreamOptions = {}): Promise<ContinuedStream> {
    const first = await this.#openPart(name, options, true);
    return new ContinuedStream(
      first,
      (cursor) => this.#openPart(name, { ...options, from: formatCursor(cursor) }, false),
      (error, volume) => this.#explain(error, name, volume),
    );
  }

  /** Opens a reader of net changes after `cursor`. It does not count as a stream. Rejects as `open` does. */
  async openNet(name: string, cursor: ChangeCursor): Promise<NetChanges> {
    const now = await this.#context.timelines.resolve(name, null);
    await checkCursor(this.#historyOptions(), now, cursor);
    if (this.#netReaders.size >= MAX_NET_READERS) {
      throw new TidemarkError(
        'OVERLOADED',
        `this compute node already follows ${MAX_NET_READERS} deployments`,
        {
          nextStep: 'End another deployment, or move this volume with `tidemark failover`.',
        },
      );
    }
    const thread = this.#threads.take();
    const changes: NetChanges = new NetChanges({
      commits: new CommitReader(this.#historyOptions(), cursor),
      pages: new StateReader(this.#context, endOf(now)),
      thread,
      onClosed: () => {
        this.#netReaders.delete(changes);
        return this.#threads.release(thread);
      },
    });
    this.#netReaders.add(changes);
    try {
      const format = { kind: 'replay' } as const;
      await changes.begin({ kind: 'start', volumeName: name, cursor, tables: null, format }, endOf(now));
      return changes;
    } catch (error) {
      await changes.close();
      throw error;
    }
  }

  /** Opens a stream of one volume. It ends at a deployment's switch, or just after it. */
  async #openPart(name: string, options: ChangeStreamOptions, isFirst: boolean): Promise<ChangeStream> {
    if (name.includes('@')) {
      throw badRequest(`'${name}' is a point in time, which never changes`, {
        nextStep: 'Name the volume, and pass the point in time as `from`.',
      });
    }
    const from = options.from === undefined ? null : parseStart(options.from);
    const isSnapshot = options.snapshot === true;
    const atPoint =
      from !== null && 'kind' in from ? cursorAt(await this.#resolve(name, from), isSnapshot) : null;
    const to = options.to == null ? null : await this.#resolve(name, options.to);
    // A range that lies in an earlier volume of the name crosses no switch.
    const isPast = to?.isEarlier && to.point.volume === (atPoint ?? (from as ChangeCursor | null))?.volume;
    const now = isPast ? to : await this.#resolve(name, null);
    await this.#context.blocks?.require(name, 'read');
    const cursor = from === null ? cursorAt(now, isSnapshot) : (atPoint ?? (from as ChangeCursor));
    let stream: ChangeStream | undefined;
    try {
      const crossing =
        cursor.volume === now.point.volume
          ? null
          : await openCrossing(this.#context, this.#historyOptions(), now, cursor);
      if (to?.isEarlier && !isPast && crossing === null) throw beforeSwitch(name, options.to as PointInTime);
      if (from !== null && crossing === null) await checkCursor(this.#historyOptions(), now, cursor);
      // A search of the past may name any table. A live stream would move its cursor past the rows of a mistyped one.
      const named = (isFirst && options.to === undefined && options.tables) || [];
      const required = from === null ? named : await this.#missingTables(now, named);
      // Only a table that is named can be a shadow table.
      const isOfClone =
        !!options.tables?.length && (await readCloneOrigin(this.#context.directory, now.manifest)) !== null;
      stream = this.#create(to ?? now, cursor, options, crossing, { requiredTables: required, isOfClone });
      await stream.begin();
      return stream;
    } catch (error) {
      await stream?.close();
      throw await this.#explain(error, name, cursor.volume);
    }
  }

  /** Returns the names that are no table with rows of its own at that point. */
  async #missingTables(point: ResolvedPoint, names: readonly string[]): Promise<readonly string[]> {
    const entries = names.length === 0 ? [] : await readEntries(pagesAt(this.#context, point));
    const tables = entries.filter(({ type, rootPage }) => type === 'table' && rootPage > 0);
    return names.filter((name) => !tables.some((table) => isSameName(table.name, name)));
  }

  /** Resolves a point in time, and waits for a switch that is under way. */
  #resolve(name: string, pointInTime: PointInTime | null): Promise<ConfirmedPoint> {
    const shouldRetry = (error: unknown): boolean => isTidemarkError(error, 'DEPOSED');
    const policy = { timeoutMs: OUTAGE_TIMEOUT_MS, pauseMs: RETRY_MS, shouldRetry };
    return retryUntilDeadline(this.#context, policy, async () => {
      const { timelines } = this.#context;
      const isKept = pointInTime !== null && pointInTime.kind !== 'snapshot';
      const resolved = await (isKept
        ? timelines.resolveKept(name, pointInTime)
        : timelines.resolve(name, pointInTime));
      if (resolved.isEarlier) return { ...resolved, mode: undefined };
      return { ...resolved, mode: await confirmName(this.#context, name, resolved.point.volume) };
    });
  }

  /** A drop discards the volume's history, so the storage nodes answer a read that it overtakes with GONE. */
  async #explain(error: unknown, name: string, volume: VolumeId): Promise<unknown> {
    if (!isTidemarkError(error, 'GONE')) return error;
    const { records, registers } = this.#context.directory;
    const named = await records.read(volume);
    return named === null || (await readRetention(registers, named)).dropped ? volumeDropped(name) : error;
  }

  /** Yields what each commit and backtrack in the range did, oldest first. Rejects as `open` does. */
  async *summaries(name: string, range: CommitRange): AsyncGenerator<CommitSummary> {
    const stream = await this.open(name, { ...range, format: { kind: 'summary' } });
    for await (const chunk of stream)
      for (const line of parseLines<CommitSummary | { kind: 'heartbeat' }>(chunk))
        if (line.kind === 'commit') yield line;
  }

  /** Ends all streams, and refuses new ones. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(
      [...this.#live.keys(), ...this.#bounded.keys()].map((stream) => stream.close(stopping())),
    );
    await this.#threads.close();
  }

  #create(
    last: ResolvedPoint,
    cursor: ChangeCursor,
    options: ChangeStreamOptions,
    crossing: Crossing | null,
    limits: Pick<StreamStart, 'requiredTables' | 'isOfClone'>,
  ): ChangeStream {
    const { clock, timers } = this.#context;
    const isLive = options.to === undefined;
    const streams = isLive ? this.#live : this.#bounded;
    if (this.#isClosed) throw stopping();
    const { subject = '' } = options;
    const user = { name: last.name, subject };
    makeRoom(streams, user);
    const live = isLive && crossing === null ? this.#liveEndOf(last) : null;
    const thread = this.#threads.take();
    const { tables = [], format = { kind: 'tidemark' } } = options;
    let unwatchBlocks: (() => void) | undefined;
    const stream: ChangeStream = new ChangeStream({
      start: {
        kind: 'start',
        volumeName: last.name,
        cursor,
        tables: tables.length === 0 ? null : tables,
        ...limits,
        format,
      },
      isNet: options.net === true,
      windowMs: last.retention.windowMs,
      isLive: live !== null,
      isCrossing: crossing !== null,
      ...(crossing ?? {
        end: live ?? { current: endOf(last), failure: null },
        commits: new CommitReader(this.#historyOptions(), cursor),
        pages: new StateReader(this.#context, endOf(last)),
      }),
      thread,
      clock,
      timers,
      onClosed: () => {
        streams.delete(stream);
        unwatchBlocks?.();
        if (live !== null) this.#unwatch(live, stream, cursor.volume);
        return this.#threads.release(thread);
      },
    });
    streams.set(stream, user);
    live?.watchers.add(stream);
    live?.reportHolds();
    unwatchBlocks = this.#context.blocks?.watchReads(last.name, (refusal) => void stream.close(refusal));
    return stream;
  }

  #liveEndOf(now: ResolvedPoint): LiveEnd {
    let end = this.#ends.get(now.point.volume);
    if (end === undefined || end.failure !== null || end.isSwitched) {
      const context = this.#context;
      const names: NameChecks = {
        confirm: (name, volume) => confirmName(context, name, volume),
        async wasSwitched(name, volume) {
          const named = await context.directory.lookup(name);
          return named !== null && switchFrom(await context.readMode?.(named.volume), volume) !== null;
        },
      };
      end = new LiveEnd({ ...context, names }, now.name, endOf(now));
      this.#ends.set(now.point.volume, end);
    }
    end.learn(endOf(now));
    return end;
  }

  #unwatch(end: LiveEnd, stream: ChangeStream, volume: string): void {
    end.watchers.delete(stream);
    end.reportHolds();
    if (end.watchers.size > 0) return;
    end.close();
    if (this.#ends.get(volume) === end) this.#ends.delete(volume);
  }

  #historyOptions(): HistoryOptions {
    const { clients, clock, timers, directory } = this.#context;
    const { clusterId, constants } = directory.cluster;
    return { clients, clock, timers, clusterId, lal: constants.lal };
  }
}

/** Ends a stream of the largest holder if necessary, or throws OVERLOADED. */
function makeRoom(streams: Map<ChangeStream, StreamUser>, { name, subject }: StreamUser): void {
  const isShareUsed =
    [...streams.values()].filter((user) => user.subject === subject).length >= MAX_STREAMS_PER_CLIENT;
  if (!isShareUsed && streams.size < MAX_STREAMS) return;
  const served = isShareUsed
    ? `${MAX_STREAMS_PER_CLIENT} change streams${subject === '' ? '' : ' for this token'}`
    : `${MAX_STREAMS} change streams`;
  const refusal = new TidemarkError('OVERLOADED', `this compute node already serves ${served}`, {
    nextStep: 'Close one, or use another compute node. One stream can carry several tables.',
  });
  const [victim] =
    Shares.of(streams, ([, user]) => user.name)
      .victimsFor(name)
      .at(-1) ?? [];
  if (isShareUsed || victim === undefined) throw refusal;
  streams.delete(victim);
  void victim.close(refusal);
}

function stopping(): TidemarkError {
  return new TidemarkError('UNAVAILABLE', 'this compute node is stopping', {
    nextStep: 'Resume from the last cursor at another compute node.',
  });
}
