/** Defines what merges and row restores need in order to read and compare points in time. */
import type { ComputeContext } from '../../timelines/context.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import type { DiffEvent, OldNames, Projections } from './diff.ts';
import type { OpenSide } from './engine-side.ts';
import type { Lineage } from '../../timelines/changed-pages/lineage.ts';
import type { SchemaOnSide, TableShape } from './schema.ts';

export interface ComparedPoint extends SchemaOnSide {
  readonly point: ResolvedPoint;
}

/** Finds the renamed columns of one table or, if `table` is null, of all (identity/renames.ts). */
export type OldNameFinder = (
  comparer: Comparer,
  lineage: Lineage,
  left: ComparedPoint,
  right: ComparedPoint,
  table: string | null,
) => Promise<ReadonlyMap<string, OldNames>>;

/** What has become of a table since a point in time. */
export interface PresentTable {
  readonly present: TableShape;
  /** Maps each old column to its present name. Dropped columns are absent. */
  readonly names: ReadonlyMap<string, string>;
}

/** Finds a table of the past in the present, or returns null if it is gone (migration/follow-table.ts). */
export type TableFollower = (
  table: TableShape,
  past: ComparedPoint,
  now: SchemaOnSide,
) => Promise<PresentTable | null>;

export interface Comparer {
  readonly context: ComputeContext;
  /** Resolves VOLUME or VOLUME@WHEN. */
  resolve(text: string): Promise<ResolvedPoint>;
  /** Yields the changes that turn `left` into `right`, in one table or, if `table` is null, in all. */
  comparePoints(
    lineage: Lineage,
    left: ResolvedPoint,
    right: ResolvedPoint,
    table: string | null,
    projections?: Projections,
  ): AsyncGenerator<DiffEvent>;
  openSide(point: ResolvedPoint, options?: { readonly hasClientSql: boolean }): Promise<OpenSide>;
}
