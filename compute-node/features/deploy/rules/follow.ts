/** What `follow` takes, and the plan that it reports. */
import type { DraftWrite, OnlineRules } from '../../../../src/register/deployment.ts';

export interface FollowRequest {
  readonly maps: Readonly<Record<string, string>>;
  readonly mapsBack: Readonly<Record<string, string>>;
  readonly own: readonly string[];
  /** The tables that follow, and keep the rows that the migration has added to them. */
  readonly seeded?: readonly string[];
  /** Declarations for columns whose history is ambiguous: renames as TABLE.OLD=NEW, and drops as TABLE.COLUMN. */
  readonly renames?: readonly string[];
  readonly drops?: readonly string[];
  /** Only `migrate --online` passes this. */
  readonly online?: OnlineRules | undefined;
  /** The statements that green has recorded. The compute node adds them. */
  readonly writes?: readonly DraftWrite[] | undefined;
}

export interface PlannedTable {
  readonly table: string;
  /** `dropped` is a table of blue that no table of green reads. */
  readonly kind: 'copied' | 'mapped' | 'own' | 'dropped';
  /** The table of blue that a copied or mapped table follows. */
  readonly source: string | null;
  /** The columns in which new rows get their default. */
  readonly defaulted: readonly string[];
  /** Present for an index that is not copied from blue, and that green keeps current while it follows. */
  readonly isMaintained?: boolean;
}

export interface FollowPlan {
  readonly tables: readonly PlannedTable[];
  /** A line for each rename, dropped column and rebuild. */
  readonly recognized: readonly string[];
  /** Green's triggers that take effect while it follows. */
  readonly triggers: readonly string[];
  /** What a comparison of the two sides cannot prove. */
  readonly warnings: readonly string[];
  readonly rollback: { readonly keepsWrites: boolean; readonly reason: string | null };
}
