/**
 * Carries a change stream across a deployment's switch. The stream reads the previous volume to its final state,
 * sends the difference from the successor's first state as one commit, and continues on the successor.
 */
import type { State } from '../../src/backup/piece.ts';
import { openingOf, runsAround } from '../../src/backup/states.ts';
import type { Lsn, PageNumber, VolumeId } from '../../src/log/lsn.ts';
import { lastStateOf, type Run } from '../../src/log/run.ts';
import { type NameSwitch, namingOf } from '../../src/register/deployment.ts';
import { closingTail } from '../../src/timeline/visibility.ts';
import { pagesBetween } from '../diff/point-pages.ts';
import { Lineage } from '../diff/lineage.ts';
import type { DurableEnd } from '../log/read/durable-end.ts';
import { CommitReader, type LogAdvance } from '../log/read/io/commit-reader.ts';
import type { HistoryOptions } from '../log/read/io/pull-history.ts';
import type { ComputeContext } from '../timelines/context.ts';
import type { ResolvedPoint } from '../timelines/point-in-time-resolver.ts';
import { readManifest, readRetention } from '../timelines/volume-registers.ts';
import type { ChangeStream, StreamParts } from './change-stream.ts';
import type { ChangeCursor } from './format/cursor.ts';
import { checkCursor, endOf } from './start-position.ts';
import { StateReader } from './state-reader.ts';

export type Crossing = Pick<StreamParts, 'end' | 'commits' | 'pages'>;

/** Returns the latest switch that took the name from `volume`, according to the volume that has it now. */
export async function switchFrom(
  { readMode }: Pick<ComputeContext, 'readMode'>,
  current: VolumeId,
  volume: VolumeId,
): Promise<NameSwitch | null> {
  const naming = namingOf(await readMode?.(current));
  // A standby keeps the record of the switches, but its tokens must not reach the other side's history.
  if (naming?.periods.at(-1)?.to !== null) return null;
  return naming.switches.findLast(({ from }) => from === volume) ?? null;
}

/**
 * Returns the parts of a stream from `cursor` to the first state after the switch, or null if the cursor's volume
 * did not hand the name over or has been dropped since. Rejects with CUT or GONE.
 */
export async function openCrossing(
  context: ComputeContext,
  options: HistoryOptions,
  now: ResolvedPoint,
  cursor: ChangeCursor,
): Promise<Crossing | null> {
  let move = await switchFrom(context, now.point.volume, cursor.volume);
  if (move !== null && cursor.lsn > move.end.lsn) {
    const [from, to] = await Promise.all([
      pointOf(context, now, move.from, move.end.lsn),
      pointOf(context, now, move.to, move.start.lsn),
    ]);
    move = from && to && repeatedSwitch(move, cursor, from.manifest.runs, to.manifest.runs);
  }
  if (move === null) return null;
  const [before, after] = await Promise.all([
    pointOf(context, now, move.from, move.end.lsn),
    pointOf(context, now, move.to, move.start.lsn),
  ]);
  if (before === null || after === null) return null;
  await checkCursor(options, before, cursor);
  await checkCursor(options, after, { ...move.start, volume: move.to, snapshot: null });
  const [oldEnd, newEnd] = [endOf(before), endOf(after)];
  const [oldPages, newPages] = [new StateReader(context, oldEnd), new StateReader(context, newEnd)];
  return {
    end: { current: newEnd, failure: null },
    commits: commitsAcross(move, new CommitReader(options, cursor), oldEnd, () =>
      pagesBetween(context, new Lineage(context.directory), before, after),
    ),
    pages: {
      // The successor opened above every LSN of its predecessor.
      read: (_end, lsn, numbers) =>
        lsn > oldEnd.lsn ? newPages.read(newEnd, lsn, numbers) : oldPages.read(oldEnd, lsn, numbers),
      stop() {
        oldPages.stop();
        newPages.stop();
      },
    },
  };
}

/** Reads the previous volume up to `oldEnd`, and then returns the switch as one jump. */
export function commitsAcross(
  { to, start }: NameSwitch,
  reader: Crossing['commits'],
  oldEnd: DurableEnd,
  changedPages: () => Promise<ReadonlySet<number>>,
): Crossing['commits'] {
  let isCrossed = false;
  return {
    get position(): State {
      return isCrossed ? start : reader.position;
    },
    async next(_end, isNet): Promise<readonly LogAdvance[]> {
      if (reader.position.lsn < oldEnd.lsn) return reader.next(oldEnd, isNet);
      const pages = (await changedPages()) as ReadonlySet<PageNumber>;
      isCrossed = true;
      return [{ kind: 'jump', cause: 'switch', volume: to, state: start, pages }];
    },
  };
}

/**
 * A primary that completes an interrupted switch takes both volumes over again, after the switch was recorded. A
 * stream may have seen the frozen volume's new opening. Returns the switch from there to the successor's next
 * opening, or null if either volume has a commit in between.
 */
export function repeatedSwitch(
  move: NameSwitch,
  cursor: State,
  oldRuns: readonly Run[],
  newRuns: readonly Run[],
): NameSwitch | null {
  const openingFrom = (runs: readonly Run[], recorded: State, lsn: number): State | null => {
    for (const run of runs.filter((one) => openingOf(one).lsn >= recorded.lsn)) {
      if (openingOf(run).lsn >= lsn) return openingOf(run);
      if (lastStateOf(run) !== openingOf(run).lsn) return null;
    }
    return null;
  };
  const [end, start] = [
    openingFrom(oldRuns, move.end, cursor.lsn),
    openingFrom(newRuns, move.start, cursor.lsn + 1),
  ];
  return end?.lsn === cursor.lsn && start !== null ? { ...move, end, start } : null;
}

/** Resolves a run's opening in a volume that may have no name. Returns null if the volume was dropped. */
async function pointOf(
  { directory }: ComputeContext,
  now: ResolvedPoint,
  volume: VolumeId,
  lsn: Lsn,
): Promise<ResolvedPoint | null> {
  const named = await directory.records.read(volume);
  const retention = named === null ? null : await readRetention(directory.registers, named);
  if (named === null || retention === null || retention.dropped) return null;
  const manifest = await readManifest(directory.registers, named);
  const run = runsAround(manifest.runs, lsn).run as Run;
  const requiredScls = manifest.pgs.map(({ pg }) => Math.min(lsn, closingTail(run, pg) ?? lsn) as Lsn);
  const point = { volume, run: run.id, lsn };
  return { name: now.name, named, manifest, retention, requiredScls, point, committedAtMicros: null };
}

/** Returns the error to report for a failed read of the volume. */
type Explain = (error: unknown, volume: VolumeId) => Promise<unknown>;

/** A stream that consists of one `ChangeStream` for each volume that has had the name. */
export class ContinuedStream implements AsyncIterable<Uint8Array> {
  readonly #open: (cursor: ChangeCursor) => Promise<ChangeStream>;
  readonly #explain: Explain;
  #part: ChangeStream;
  #closed: { readonly reason: Error | undefined } | null = null;

  constructor(first: ChangeStream, open: (cursor: ChangeCursor) => Promise<ChangeStream>, explain: Explain) {
    this.#part = first;
    this.#open = open;
    this.#explain = explain;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    for (;;) {
      try {
        yield* this.#part;
      } catch (error) {
        throw await this.#explain(error, this.#part.cursor.volume);
      }
      if (!this.#part.isContinued) return;
      this.#part = await this.#open(this.#part.cursor);
      if (this.#closed !== null) await this.#part.close(this.#closed.reason);
    }
  }

  /** See `ChangeStream.close`. */
  close(reason?: Error): Promise<void> {
    this.#closed ??= { reason };
    return this.#part.close(reason);
  }
}
