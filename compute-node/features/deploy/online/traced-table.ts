/** Describes a table of a migrated database by how its rows and values derive from blue's tables. */
import type { RecipeStage } from '../../../../src/register/deployment.ts';
import { isSameName } from '../../../engine/sql/names.ts';

/** A statement of a migration. */
export interface PlacedStatement {
  /** True if its file resembles a copy, and so may run only where it changes no row. */
  readonly isRepeated?: boolean;
  readonly file: string;
  readonly line: number;
  readonly sql: string;
  /** True if its file has turned foreign keys on, even if they stay off because of a rebuild. */
  readonly expectsForeignKeys?: true;
}

/** A statement that is not proven to depend on one row. `reason` continues "the statement …". */
export interface Unproven {
  readonly statement: PlacedStatement;
  readonly reason: string;
  /** Blue's tables on which its outcome depends. */
  readonly inputs: readonly string[];
}

export interface TracedValue {
  /** Two columns with the same id have the same value in each row. */
  readonly id: string;
  /** The source's column that it continues, even if its values were changed. */
  readonly origin: string | null;
  /** The statement that computed it, or null for a plain copy or a default. */
  readonly computedBy: PlacedStatement | null;
  /** The source's columns on which it may depend. */
  readonly reads: readonly string[];
  /** True if it depends on random numbers or the clock in any row, including those that the migration adds. */
  readonly isVolatile: boolean;
  /** One object for each expression that has given it a random number or the time in the source's rows. */
  readonly draws: readonly object[];
}

export interface TracedColumn {
  readonly name: string;
  readonly affinity: string;
  readonly isKey: boolean;
  readonly isNotNull: boolean;
  /** True for an INTEGER PRIMARY KEY. */
  readonly isRowid: boolean;
  /** The value of a row that is inserted without the column. */
  readonly unset: TracedValue;
  value: TracedValue;
  /** Its name after the table's last stage, or in blue if there is none. It is null if it was added since. */
  storedAs: string | null;
}

export interface TracedStage extends RecipeStage {
  /** True if the previous stage leaves its row in the same table, so that the two can run as one. */
  readonly continues: boolean;
}

export class TracedTable {
  name: string;
  schema = 'main';
  /** Its definition. */
  sql = '';
  readonly isVirtual: boolean;
  /** Blue's table that has a row for each of its rows, apart from those that the migration adds. */
  source: string | null;
  /** Blue's tables on which its contents depend. */
  readonly inputs: Set<string>;
  /** The unproven statements on which its contents depend. */
  readonly unproven = new Set<Unproven>();
  /** Excludes generated columns. */
  columns: TracedColumn[] = [];
  /** True if it has a hidden rowid with the source's values. */
  keepsRowids = false;
  /** What turns a row of the source into a row of this table. */
  stages: readonly TracedStage[] = [];
  /** False while copying the columns to green's table does all that the stages do. */
  needsStages = false;
  /** The numbers of the statements that may have left out rows of the source. */
  filters: readonly number[] = [];
  isCopy = false;
  hasAddedRows = false;
  /** The number of the last statement that may have added a row in place of one that was left out. */
  refilledBy = 0;
  /** The last statement that created or wrote it. */
  writtenBy: PlacedStatement | null = null;

  constructor(name: string, isVirtual: boolean, source: string | null) {
    this.name = name;
    this.isVirtual = isVirtual;
    this.source = source;
    this.inputs = new Set(source === null ? [] : [source]);
  }

  column(name: string): TracedColumn | undefined {
    return this.columns.find((column) => isSameName(column.name, name));
  }

  /** Returns the column that a write to this name changes. A name of the rowid stands for an INTEGER PRIMARY KEY. */
  target(name: string): TracedColumn | undefined {
    return this.column(name) ?? this.columns.find(({ isRowid }) => isRowid && isRowidName(name));
  }

  isHiddenRowid(name: string): boolean {
    return isRowidName(name) && this.target(name) === undefined;
  }

  /** Returns the column that continues a column of the source, or undefined if that was dropped. */
  heirOf(origin: string): TracedColumn | undefined {
    const heirs = this.columns.filter(({ value }) => value.origin === origin);
    return heirs.find(({ name }) => isSameName(name, origin)) ?? heirs[0];
  }

  /** Returns the stage that runs the statements on a row of the table as it is now. */
  stageFor(...statements: readonly string[]): TracedStage {
    const loads = this.columns.flatMap(({ name, storedAs }) =>
      storedAs === null ? [] : [{ name, from: storedAs }],
    );
    if (this.keepsRowids) loads.push({ name: 'rowid', from: 'rowid' });
    const last = this.stages.at(-1);
    const continues =
      last?.table.definition === this.sql &&
      last.into === undefined &&
      last.seeds === undefined &&
      this.columns.every(({ name, storedAs }) => name === storedAs);
    return { table: { name: this.name, definition: this.sql }, loads, statements, continues };
  }

  /** `stage` must leave its row in this table. */
  append(stage: TracedStage): void {
    this.stages = [...this.stages, stage];
    for (const column of this.columns) column.storedAs = column.name;
  }
}

export function isRowidName(name: string): boolean {
  return /^(?:rowid|_rowid_|oid)$/i.test(name);
}

export function inputsOf(tables: readonly TracedTable[]): readonly string[] {
  return [...new Set(tables.flatMap(({ inputs }) => [...inputs]))];
}
