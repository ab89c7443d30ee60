/** Describes a table of a migrated database by how its rows and values derive from the volume's tables. */
import { foldName } from '../../../compute-node/engine/sql/names.ts';

/** A statement of a migration. */
export interface PlacedStatement {
  readonly file: string;
  readonly line: number;
  readonly sql: string;
}

/** Why no map can express what a statement does. `reason` continues "the statement …". */
export interface Obstacle {
  readonly statement: PlacedStatement;
  readonly reason: string;
}

export interface TracedValue {
  /** An expression over the columns of the table's source. It is meaningless if there is an obstacle. */
  readonly sql: string;
  /** The source's column that it continues, even if its values were changed. */
  readonly origin: string | null;
  /** The first statement that computed it, or null for a plain copy or a default. */
  readonly computedBy: PlacedStatement | null;
  readonly obstacle: Obstacle | null;
  /** True if it depends on random numbers or the clock, in any row. */
  readonly isVolatile: boolean;
  /** One object for each expression that has drawn the random numbers on which it depends. */
  readonly draws: readonly object[];
}

export interface TracedColumn {
  readonly name: string;
  readonly isKey: boolean;
  /** True for an INTEGER PRIMARY KEY. */
  readonly isRowid: boolean;
  /** The value of a row that is inserted without the column. */
  readonly unset: TracedValue;
  value: TracedValue;
}

export class TracedTable {
  name: string;
  /** Its definition. */
  sql = '';
  readonly isVirtual: boolean;
  /** The volume's table that has a row for each of its rows, apart from seeded ones. */
  source: string | null;
  /** The volume's tables on which its contents depend. */
  readonly inputs: Set<string>;
  /** Excludes generated columns. */
  columns: TracedColumn[] = [];
  /** The hidden rowid, or null if its values are not those of the source. */
  rowid: TracedValue | null = null;
  /** The conditions that a row of the source must meet. */
  filters: readonly TracedValue[] = [];
  /** Why no map can say which rows it has. */
  obstacle: Obstacle | null = null;
  /** The statement that copied the source's rows to it. */
  copiedBy: PlacedStatement | null = null;
  /** The first statement that inserted constant rows. */
  seededBy: PlacedStatement | null = null;
  /** True if SQLite may have chosen the key of such a row. */
  hasNumberedSeeds = false;
  /** The first statement that wrote to it. */
  writtenBy: PlacedStatement | null = null;

  constructor(name: string, isVirtual: boolean, source: string | null) {
    this.name = name;
    this.isVirtual = isVirtual;
    this.source = source;
    this.inputs = new Set(source === null ? [] : [source]);
  }

  column(name: string): TracedColumn | undefined {
    return this.columns.find((column) => foldName(column.name) === foldName(name));
  }

  /** Returns the column that a write to this name changes. A name of the rowid stands for an INTEGER PRIMARY KEY. */
  target(name: string): TracedColumn | undefined {
    return this.column(name) ?? this.columns.find(({ isRowid }) => isRowid && isRowidName(name));
  }
}

export function isRowidName(name: string): boolean {
  return /^(?:rowid|_rowid_|oid)$/i.test(name);
}

export function plainValue(sql: string, origin: string | null): TracedValue {
  return { sql, origin, computedBy: null, obstacle: null, isVolatile: false, draws: [] };
}

/** Maps would draw such random numbers separately for each column, so the columns would not agree. */
export function markSharedDraws(tables: readonly TracedTable[]): void {
  const seen = new Set<object>();
  for (const { copiedBy, columns, source } of tables) {
    for (const column of source === null ? [] : columns) {
      const { draws, computedBy, obstacle } = column.value;
      const statement = computedBy ?? copiedBy;
      if (statement !== null && obstacle === null && draws.some((draw) => seen.has(draw)))
        column.value = {
          ...column.value,
          obstacle: { statement, reason: 'gives random values to more than one column' },
        };
      for (const draw of draws) seen.add(draw);
    }
  }
}
