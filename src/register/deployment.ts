/**
 * What a blue/green deployment stores in the modes (mode.ts) of its two volumes. The *live* volume has the
 * deployment's name and holds all of its state. The *standby* only records that it belongs to the deployment.
 */
import type { Lsn, VolumeId } from '../log/lsn.ts';
import type { VolumeMode } from './mode.ts';
import type { SqlSettings } from './settings.ts';

export type Side = 'blue' | 'green';

/** A state of a volume: an LSN and its timestamp. */
export interface VolumeState {
  readonly lsn: Lsn;
  readonly micros: number;
}

/** How each side's tables follow the other's. Maps are `SELECT` statements by the name of their target table. */
export interface FollowRules {
  readonly maps: Readonly<Record<string, string>>;
  readonly mapsBack: Readonly<Record<string, string>>;
  /** The tables of green that do not follow blue, although blue may have them too. */
  readonly own: readonly string[];
  /** The tables of green whose rowids are not blue's. */
  readonly rebuilt: readonly string[];
  /**
   * The virtual tables of both sides whose shadow tables differ, and so are not copied. They are also listed in
   * `own`. Rules from release 0.3.0 have neither this field nor the next.
   */
  readonly divergedIndexes?: readonly string[];
  /** What the migration did to the tables that both sides have, for a repeated `follow`. */
  readonly migrated?: readonly MigratedTable[];
  /** How many rows the migration added to tables that follow, by green's table. */
  readonly seeded?: Readonly<Record<string, number>>;
  /** Why blue cannot follow green, or null if it can. */
  readonly rollbackObstacle: string | null;
  readonly online?: OnlineRules;
  /** In a deployment by hand, the statements of the migration that no option covers. */
  readonly uncovered?: readonly UnprovenStatement[];
}

/** What green records of a statement of its migration (deploy/draft-writes.ts). Names are in lower case. */
export interface DraftWrite {
  /**
   * A `seed` inserts constants, and a `copy` inserts the rows of the table `other` as they are. A `rename` gives the
   * table the name `other`, or its first of `columns` the second as its name. A `trigger` fires at the event `other`. `unknown` stands for any statements.
   */
  readonly kind: 'insert' | 'seed' | 'copy' | 'update' | 'delete' | 'rename' | 'view' | 'trigger' | 'unknown';
  readonly table: string;
  /** Every word of the statement that may name a table. */
  readonly names: readonly string[];
  readonly other?: string;
  /** The tables that a trigger writes. */
  readonly written?: readonly string[];
  /** The columns that an update sets, or that a copy fills from one of another name. */
  readonly columns?: readonly string[];
}

/** What an online migration's SQL means for blue's later writes. */
export interface OnlineRules {
  readonly recipes: readonly Recipe[];
  readonly unproven: readonly UnprovenStatement[];
  /** Why the SQL rules out a rollback that keeps writes, or null. */
  readonly rollbackObstacle: { readonly message: string; readonly nextStep: string } | null;
}

/** The statements that turn one row of blue's table `source` into at most one row of green's `table`. */
export interface Recipe {
  readonly table: string;
  readonly source: string;
  readonly stages: readonly RecipeStage[];
  /** Green's other columns keep their defaults. */
  readonly columns: readonly (CarriedColumn & {
    /** The source's column that it copies, or null if it is computed. */
    readonly copyOf: string | null;
    /** The source's columns on which it may depend. */
    readonly reads: readonly string[];
    readonly isVolatile: boolean;
  })[];
  readonly hasFilter: boolean;
}

/** A row is loaded into `table`, and the statements change it there or copy it `into` another. */
export interface RecipeStage {
  readonly table: StageTable;
  readonly loads: readonly CarriedColumn[];
  readonly statements: readonly string[];
  /** Fills `table` with constant rows with which no row may collide, and makes it discard every further row. */
  readonly seeds?: readonly string[];
  /** The source's columns on which the outcome of the seeds depends. If absent, it depends on whole rows. */
  readonly seedReads?: readonly string[];
  /** `needsKey` is true if the statement might leave an INTEGER PRIMARY KEY to SQLite, which it must not. */
  readonly into?: (StageTable & { readonly needsKey: boolean }) | undefined;
}

interface StageTable {
  readonly name: string;
  readonly definition: string;
}

interface CarriedColumn {
  readonly name: string;
  /** Its name in the previous stage's result, or in blue. */
  readonly from: string;
}

export interface UnprovenStatement {
  /** Its file and line, or else what it does. */
  readonly place: string;
  /** Continues "the statement …". */
  readonly reason: string;
  /** Blue's tables that must not change after the replay. */
  readonly inputs: readonly string[];
  /** False if a replay cannot compare all of its results, so that the inputs must not change at all. */
  readonly isComparable: boolean;
}

export interface MigratedTable {
  readonly table: string;
  /** Each column of blue that did not simply stay, with every name that it may have in green; null means dropped. */
  readonly columns: readonly (readonly [string, readonly (string | null)[]])[];
  readonly isRebuilt: boolean;
}

export interface VerificationRecord {
  readonly hasPassed: boolean;
  readonly atMicros: number;
  readonly rows: number;
  /** The first problem that was found, or null. */
  readonly problem: string | null;
  /** The replay that has begun and not passed: its clone of blue, and the LSN of green that corresponds to it. */
  readonly replay?: {
    readonly clone: string;
    readonly volume: VolumeId;
    readonly greenLsn: Lsn;
    readonly blueLsn?: Lsn;
  };
  /** The state of blue for which a replay has passed. A value from release 0.5.0 has neither this nor `blueLsn`. */
  readonly replayedLsn?: Lsn;
}

/** The settings of a volume that a switch carries to its successor. */
export interface CarriedSettings extends SqlSettings {
  readonly windowMs: number;
}

interface Member {
  /** The name of the live volume. */
  readonly name: string;
  readonly side: Side;
  /** Every deployment of the name increments it, and so does every switch and rollback. */
  readonly generation: number;
}

export interface LiveMember extends Member {
  readonly role: 'live';
  readonly standby: VolumeId;
  /**
   * - creating: green is being cloned. A primary that finds this phase drops what exists of green.
   * - migrating: green is writable and does not follow yet.
   * - following: the applier writes this volume's changes to the standby.
   * - switching: this volume is frozen, and the switch can still be given up.
   * - decided: this volume is frozen, and the standby will get the name.
   * - finishing: the standby is being dropped or released.
   */
  readonly phase: 'creating' | 'migrating' | 'following' | 'switching' | 'decided' | 'finishing';
  /** The state of this volume after which the standby follows it. */
  readonly start: VolumeState;
  /** The settings of this volume when the deployment began, or when it last got the name. */
  readonly startSettings: CarriedSettings;
  readonly rules: FollowRules | null;
  readonly verification: VerificationRecord | null;
  /** True once green has been live, so its new columns may hold values that no map produces. */
  readonly hasSwitched: boolean;
  /** True if the deployment ends with both volumes kept, because a rollback left writes behind in green. */
  readonly keepsStandby: boolean;
  /** The text by which the program that began the deployment recognises it. */
  readonly label?: string;
  /** Present if `migrate --online` began the deployment: the last migration that it applies. */
  readonly migration?: string;
  /** Present if a side may get a spare name, because its usual one is taken. It has those that were given. */
  readonly spareNames?: Readonly<Partial<Record<Side, string>>>;
}

/** A `draft` is green while it is being migrated. It is an ordinary writable clone until it follows. */
export interface OtherMember extends Member {
  readonly role: 'draft' | 'standby';
  /** Present in the green of a deployment by hand until its first switch, unless release 0.9.0 or older has created it. */
  readonly writes?: readonly DraftWrite[];
}

export type DeploymentMember = LiveMember | OtherMember;

/** A period in which a volume was live. `from` is null since its creation, and `to` is null while it lasts. */
export interface LivePeriod {
  readonly from: VolumeState | null;
  readonly to: VolumeState | null;
}

/** One move of the name: `from` ended at `end`, and `to` continued at `start`, which has a higher LSN. */
export interface NameSwitch {
  readonly from: VolumeId;
  readonly end: VolumeState;
  readonly to: VolumeId;
  readonly start: VolumeState;
}

/** The history of a volume's name. It stays in the mode after the deployment has finished. */
export interface Naming {
  /** The only name under which the volume may be opened. */
  readonly name: string;
  readonly periods: readonly LivePeriod[];
  /** The latest moves of the live name, oldest first. */
  readonly switches: readonly NameSwitch[];
  /** Present in a standby that the end of its deployment has kept: the live name. */
  readonly standbyOf?: string;
}

/** The table in which the standby records how far it has followed. Change streams omit it. */
export const CURSOR_TABLE = '_tidemark_deployment';

const SUFFIXES: Readonly<Record<Side, string>> = { blue: '-old', green: '-green' };
/** With its suffixes, a spare name has at most 63 characters. */
const SPARE_STEM_CHARS = 48;
export const STANDBY_SUFFIXES: readonly string[] = Object.values(SUFFIXES);

export function deploymentOf(mode: VolumeMode | undefined): DeploymentMember | null {
  return (mode?.features.deployment as DeploymentMember | undefined) ?? null;
}

export function namingOf(mode: VolumeMode | undefined): Naming | null {
  return (mode?.features.naming as Naming | undefined) ?? null;
}

/** Returns the name whose earlier history a retired volume holds (timelines/history-expiry/earlier-volumes.ts), or null for any other. */
export function retiredOf(mode: VolumeMode | undefined): { readonly name: string } | null {
  return (mode?.features.retired as { readonly name: string } | undefined) ?? null;
}

/** Returns the moves of the name that the volume has now. A standby records them too, but must not reach the other side. */
export function switchesOf(mode: VolumeMode | undefined): readonly NameSwitch[] {
  const naming = namingOf(mode);
  return naming?.periods.at(-1)?.to === null ? naming.switches : [];
}

/** Returns true for a switched online migration. The next migration, a drop or the end of the history window finishes it. */
export function endsByItself(
  member: DeploymentMember | null,
): member is LiveMember & { readonly migration: string } {
  return member?.role === 'live' && member.side === 'green' && member.migration !== undefined;
}

export function otherSide(side: Side): Side {
  return side === 'blue' ? 'green' : 'blue';
}

/** Returns the name that a side has while it is the standby. */
export function standbyName(
  { name, spareNames }: Pick<LiveMember, 'name' | 'spareNames'>,
  side: Side,
): string {
  return spareNames?.[side] ?? name + SUFFIXES[side];
}

/** Returns a name for a side that no user will have chosen. `random` consists of lower-case letters and digits. */
export function spareName(name: string, side: Side, random: string): string {
  return `${name.slice(0, SPARE_STEM_CHARS)}-${random.slice(0, 8)}${SUFFIXES[side]}`;
}

/** Returns false if a volume of this name is certainly no standby, which saves reading its mode. */
export function mayBeStandby(name: string): boolean {
  return STANDBY_SUFFIXES.some((suffix) => name.endsWith(suffix));
}

/** Returns true if the volume is live now, but was not when it showed this LSN. */
export function precedesSwitch({ periods }: Naming, lsn: number): boolean {
  const isWithin = ({ from, to }: LivePeriod): boolean => (from?.lsn ?? 0) <= lsn && lsn <= (to?.lsn ?? lsn);
  return periods.at(-1)?.to === null && !periods.some(isWithin);
}
