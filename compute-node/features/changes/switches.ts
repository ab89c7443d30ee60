/**
 * Carries a change stream across a deployment's switch. The stream reads the previous volume to its final state,
 * sends the difference from the successor's first state as one commit, and continues on the successor.
 *
 * Invariant: a stream takes no state from a frozen volume. Another node may take that volume over after the switch
 * has recorded its final state, and the new opening can then lie above the successor's first commits.
 */
import type { State } from '../../../src/backup/piece.ts';
import { runsAround } from '../../../src/backup/states.ts';
import { Deposed } from '../../../src/base/deposed.ts';
import type { Lsn, PageNumber, VolumeId } from '../../../src/log/lsn.ts';
import type { Run } from '../../../src/log/run.ts';
import { type NameSwitch, namingOf } from '../../../src/register/deployment.ts';
import type { VolumeMode } from '../../../src/register/mode.ts';
import { closingTail } from '../../../src/timeline/visibility.ts';
import { pagesBetween } from '../../timelines/changed-pages/point-pages.ts';
import { Lineage } from '../../timelines/changed-pages/lineage.ts';
import type { DurableEnd } from '../../log/read/durable-end.ts';
import { CommitReader, type LogAdvance } from '../../log/read/io/commit-reader.ts';
import type { HistoryOptions } from '../../log/read/io/pull-history.ts';
import type { ComputeContext } from '../../timelines/context.ts';
import { isLosingName } from '../../timelines/name-history.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import { readManifest, readRetention } from '../../cluster/io/volume-registers.ts';
import type { ChangeStream, StreamParts } from './change-stream.ts';
import type { ChangeCursor } from './format/cursor.ts';
import { checkCursor, endOf } from './start-position.ts';
import { StateReader } from './state-reader.ts';

export type Crossing = Pick<StreamParts, 'end' | 'commits' | 'pages'>;

/** A point with the mode that `confirmName` returned for it. */
export interface ConfirmedPoint extends ResolvedPoint {
  readonly mode: VolumeMode | undefined;
}

/**
 * Returns the mode of the volume that was found under `name`. Call it after reading a state of the volume, and before
 * using that state. Rejects with DEPOSED if a switch has frozen the volume, or has taken the name from it.
 */
export async function confirmName(
  { readMode }: Pick<ComputeContext, 'readMode'>,
  name: string,
  volume: VolumeId,
): Promise<VolumeMode | undefined> {
  const mode = await readMode?.(volume);
  if (!isLosingName(mode, name)) return mode;
  throw new Deposed('renamed', `volume '${name}' is being switched`, { nextStep: 'Retry the request.' });
}

/** Returns the latest switch that took the name from `volume`, according to the mode of another side. */
export function switchFrom(mode: VolumeMode | undefined, volume: VolumeId): NameSwitch | null {
  return namingOf(mode)?.switches.findLast(({ from }) => from === volume) ?? null;
}

/**
 * Returns the parts of a stream from `cursor` to the first state after the switch, or null if the cursor's volume
 * did not hand the name over or has been dropped since. Rejects with CUT or GONE.
 */
export async function openCrossing(
  context: ComputeContext,
  options: HistoryOptions,
  now: ConfirmedPoint,
  cursor: ChangeCursor,
): Promise<Crossing | null> {
  const move = switchFrom(now.mode, cursor.volume);
  // A standby keeps the record of the switches, but its tokens must not reach the other side's history.
  if (move === null || namingOf(now.mode)?.periods.at(-1)?.to !== null) return null;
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
