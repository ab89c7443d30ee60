/** The options and results of `migrate()`. The command's `--json` prints the same result. */
import type { FormatName, Resolution } from './formats/api.ts';

export interface FolderOptions {
  /** The tool whose folder it is. By default, the folder's contents decide. */
  readonly format?: FormatName | undefined;
  /** The name of the journal table, if the tool was told to use another than its default. */
  readonly journal?: string | undefined;
  /** The encoding of all files that have no byte-order mark. The default is UTF-8. */
  readonly encoding?: string | undefined;
  /** Files and subfolders that are not migrations. `*` stands for any text. */
  readonly ignore?: readonly string[] | undefined;
  /** Migrations that run as they are, although a comment, their order or a similar file makes them unclear. */
  readonly allowUnclear?: readonly string[] | undefined;
}

export interface JournalOptions {
  /** The name or number of the last migration to apply. */
  readonly to?: string | undefined;
  /** Records the migrations up to this one as applied, without running them. `none` says that none was applied. */
  readonly baseline?: string | undefined;
  /** Applied migrations whose files may have changed since. */
  readonly allowChanged?: readonly string[] | undefined;
  /** Applies migrations that are older than an applied one. */
  readonly allowOutOfOrder?: boolean | undefined;
  /** Says what became of a migration that its tool began and did not finish. */
  readonly resolve?: Resolution | undefined;
}

export interface ApplyOptions extends JournalOptions {
  /**
   * `check`, the default, turns foreign keys off and checks them before the commit. `on` enforces them and runs
   * their actions, except in a file that turns them off or rebuilds a table. `off` leaves out the check.
   */
  readonly foreignKeys?: 'check' | 'on' | 'off' | undefined;
}

/** These say how green follows blue in an online migration, as the options of `tidemark deploy follow` do. */
export interface FollowOptions {
  /** A `SELECT` by the name of a table. It is used only where the migrations' own statements cannot compute later rows. */
  readonly maps?: Readonly<Record<string, string>> | undefined;
  readonly mapsBack?: Readonly<Record<string, string>> | undefined;
  readonly own?: readonly string[] | undefined;
  /** Each is `TABLE.OLD=NEW`. */
  readonly renames?: readonly string[] | undefined;
  /** Each is `TABLE.COLUMN`. */
  readonly drops?: readonly string[] | undefined;
}

export interface RunOptions extends ApplyOptions, FollowOptions {
  /** Migrates a copy of each volume while writers continue, verifies it, and switches to it. */
  readonly online?: boolean | undefined;
  /** How many volumes are migrated at once, after the first one has succeeded. The default is 4. */
  readonly jobs?: number | undefined;
  /** Goes on with the other volumes after one has failed. */
  readonly keepGoing?: boolean | undefined;
  /** Migrates an expiring clone of each volume instead, and reports what changes there. */
  readonly dryRun?: boolean | undefined;
  /** Only lists the migrations that each volume lacks. */
  readonly status?: boolean | undefined;
  readonly onProgress?: ((progress: MigrateProgress) => void) | undefined;
}

export interface MigrateOptions extends FolderOptions, RunOptions {
  readonly folder: string | URL;
  /** The address of a compute node. The default is `http://127.0.0.1:8080`. */
  readonly url?: string | undefined;
  readonly authToken?: string | undefined;
  /** Names, or patterns such as `tenant-*`. The default is the volume in `url`. */
  readonly volumes?: string | readonly string[] | undefined;
}

export type MigrateProgress =
  | { readonly kind: 'migration'; readonly volume: string; readonly migration: string }
  /** The volume is busy or moving to another compute node, so the step will be repeated. */
  | { readonly kind: 'waiting'; readonly volume: string; readonly reason: string }
  | { readonly kind: 'online'; readonly volume: string; readonly activity: string }
  /** The volume's result will have this notice too, but the user may still want to stop the command. */
  | { readonly kind: 'notice'; readonly volume: string; readonly text: string }
  | { readonly kind: 'volume'; readonly result: VolumeResult; readonly done: number; readonly total: number };

export interface AppliedMigration {
  readonly name: string;
  /** How long it held the writer lock. */
  readonly lockMs: number;
}

export interface Rehearsal {
  /** Writers would wait for each of these in turn. */
  readonly migrations: readonly AppliedMigration[];
  readonly schema: readonly SchemaChange[];
  readonly rows: readonly RowChanges[];
  readonly losses: readonly Loss[];
}

export interface SchemaChange {
  readonly change: 'created' | 'dropped' | 'altered';
  readonly type: string;
  readonly name: string;
  readonly sql: string;
  /** The previous SQL of an altered object, otherwise null. */
  readonly before: string | null;
}

export interface RowChanges {
  readonly table: string;
  readonly inserted: number;
  readonly changed: number;
  readonly deleted: number;
}

export interface Loss {
  readonly table: string;
  /** The column whose values go, or null if whole rows do. NULLs do not count as values. */
  readonly column: string | null;
  readonly count: number;
  /** True if the table or the column no longer exists. */
  readonly isDropped: boolean;
}

export interface OnlineOutcome {
  /** The name under which the volume from before the migrations is kept. */
  readonly standby: string;
  /** How long clients waited, or null if the response to the switch was lost. */
  readonly pauseMs: number | null;
  /** Why a rollback would discard the writes made after the switch, or null if it keeps them. */
  readonly rollbackObstacle: string | null;
  /** Null if another run of the same command made the switch. */
  readonly verification: {
    readonly tables: number;
    readonly rows: number;
    /** The columns that depend on random numbers or the clock. */
    readonly uncompared: readonly { readonly table: string; readonly column: string }[];
  } | null;
}

export interface MigrationFailure {
  readonly code: string;
  readonly message: string;
  readonly nextStep: string | null;
  readonly file: string | null;
  readonly line: number | null;
}

export interface VolumeResult {
  readonly volume: string;
  /** `behind` is the result of `status` and `dryRun`. A volume is `skipped` if another failed first, or if it was dropped. */
  state: 'migrated' | 'current' | 'behind' | 'failed' | 'skipped';
  /** The migrations that this run has committed, even if a later one failed. */
  readonly applied: AppliedMigration[];
  /** The migrations that `baseline` has recorded. */
  readonly assumed: string[];
  /** The migrations that the volume still lacks, as far as they are known. */
  pending: readonly string[];
  /** The point in time just before the first applied migration, as `lsn:N`. */
  undo: string | null;
  readonly notices: string[];
  rehearsal?: Rehearsal;
  online?: OnlineOutcome;
  error?: MigrationFailure;
}

export interface MigrateResult {
  readonly format: FormatName;
  readonly journal: string;
  readonly notices: readonly string[];
  readonly volumes: readonly VolumeResult[];
}
