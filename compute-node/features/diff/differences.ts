/**
 * Compares points in time of the volumes that this compute node can reach. It is also the entry point for
 * row restores (restore-rows.ts).
 */
import { deferred, undoing } from '../../../src/base/cleanup.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import type { ComputeContext } from '../../timelines/context.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import type { TimelinesOnNode } from '../../timelines/timelines.ts';
import type { Comparer, OldNameFinder, TableFollower } from './comparer.ts';
import { type DiffEvent, type DiffRequest, diff, type Projections } from './diff.ts';
import { type OpenSide, openEngineSide } from './engine-side.ts';
import { Lineage } from '../../timelines/changed-pages/lineage.ts';
import { pagesBetween } from '../../timelines/changed-pages/point-pages.ts';
import { mustHideRawIndexes, withoutRawIndexes } from './raw-indexes.ts';
import { type RestoreOutcome, type RestoreRequest, restoreRows } from './restore-rows.ts';

/** `from` and `to` are volume names, each with an optional point in time: `dev`, `main@-15m`. */
export interface DiffOptions {
  readonly from: string;
  readonly to: string;
  /** The only table to compare, or null for all tables. */
  readonly table: string | null;
  /** If true, the comparison fails where it would hide a value. */
  readonly needsValues?: boolean;
}

type Timelines = Pick<TimelinesOnNode, 'resolve' | 'resolveKept' | 'openPoint'>;

export class Differences implements Comparer {
  readonly context: ComputeContext;
  readonly #timelines: Timelines;
  readonly #signal: AbortSignal | undefined;

  constructor(context: ComputeContext, timelines: Timelines, signal?: AbortSignal) {
    this.context = context;
    this.#timelines = timelines;
    this.#signal = signal;
  }

  /** Returns a comparer whose reads stop when the signal aborts, and reject with its reason. */
  until(signal: AbortSignal): Differences {
    return new Differences(this.context, this.#timelines, signal);
  }

  /** Yields the changes that turn `from` into `to`. Rejects with the same errors as Timelines.resolve. */
  async *compare(options: DiffOptions, findOldNames: OldNameFinder): AsyncGenerator<DiffEvent> {
    const { from, to, table, needsValues = false } = options;
    const resolve = (text: string): Promise<ResolvedPoint> => {
      const { name, pointInTime } = splitPointInTime(text);
      return this.#timelines.resolveKept(name, pointInTime);
    };
    const [left, right] = await Promise.all([resolve(from), resolve(to)]);
    const lineage = new Lineage(this.context.directory);
    const events = this.#diff(lineage, left, right, {
      table,
      findOldNames: (before, after) =>
        findOldNames(this, lineage, { ...before, point: left }, { ...after, point: right }, table),
    });
    yield* (await mustHideRawIndexes(this.context, left, right))
      ? withoutRawIndexes(events, needsValues)
      : events;
  }

  async resolve(text: string): Promise<ResolvedPoint> {
    const { name, pointInTime } = splitPointInTime(text);
    const kept = pointInTime && (await this.#timelines.resolveKept(name, pointInTime));
    // The history from before a switch is the name's own. A snapshot from before a reset is not.
    return kept?.name === name ? kept : this.#timelines.resolve(name, pointInTime);
  }

  comparePoints(
    lineage: Lineage,
    left: ResolvedPoint,
    right: ResolvedPoint,
    table: string | null,
    projections: Projections = new Map(),
  ): AsyncGenerator<DiffEvent> {
    return this.#diff(lineage, left, right, { table, projections });
  }

  async *#diff(
    lineage: Lineage,
    left: ResolvedPoint,
    right: ResolvedPoint,
    request: Omit<DiffRequest, 'sides' | 'changedPages'>,
  ): AsyncGenerator<DiffEvent> {
    const [pages, a, b] = await Promise.all([
      pagesBetween(this.context, lineage, left, right),
      this.openSide(left),
      this.openSide(right),
    ]);
    await using _ = deferred(() => Promise.all([a.close(), b.close()]));
    yield* diff({ sides: [a.side, b.side], changedPages: pages, ...request });
  }

  async openSide(point: ResolvedPoint, { hasClientSql = false } = {}): Promise<OpenSide> {
    const { engine, log, release } = await this.#timelines.openPoint(point);
    const { side, close } = await openEngineSide(log, engine, this.#signal, hasClientSql).catch(
      undoing(release),
    );
    return { side, close: () => close().then(release) };
  }

  async restoreRows(request: RestoreRequest, follow: TableFollower): Promise<RestoreOutcome> {
    return this.context.volumes.keepOpen(splitPointInTime(request.from).name, () =>
      restoreRows(this, request, follow),
    );
  }
}
