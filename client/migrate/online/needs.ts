/** Derives from a traced table what its map must compute, and writes that map. */
import { isSameName } from '../../../compute-node/engine/sql/names.ts';
import { asOperand, sqlName } from './expressions.ts';
import type { Obstacle, PlacedStatement, TracedColumn, TracedTable } from './traced-table.ts';

/** Something that only a map can keep current: a column's values, or else which rows the table has. */
export interface Need {
  readonly column: string | null;
  readonly statement: PlacedStatement;
  readonly obstacle: Obstacle | null;
}

export class TableNeeds {
  readonly table: TracedTable;
  readonly needs: readonly Need[];
  /** The columns that are neither copies of the source's nor left to their defaults. */
  readonly #filled: readonly TracedColumn[];

  /** `isHeir` is true if the table continues its source, and false if it is a second copy. */
  constructor(table: TracedTable, isHeir: boolean) {
    this.table = table;
    this.#filled = table.columns.filter((column) => {
      const { sql, origin, computedBy, obstacle } = column.value;
      if (origin === null) return obstacle !== null || sql !== column.unset.sql;
      return computedBy !== null || this.heirOf(origin) !== column;
    });
    const obstacle = table.obstacle ?? obstacleOfSeeds(table);
    const ofRows = [
      ...(obstacle === null ? [] : [{ ...obstacle, obstacle }]),
      ...table.filters.map(({ computedBy, obstacle }) => ({ statement: computedBy, obstacle })),
      ...(isHeir ? [] : [{ statement: table.copiedBy, obstacle: null }]),
    ].map(({ statement, obstacle }) => ({ column: null, statement, obstacle }));
    const ofColumns = this.#filled.map(({ name, value: { origin, computedBy, obstacle } }) => ({
      column: name,
      statement: obstacle?.statement ?? computedBy ?? (origin === null ? null : table.copiedBy),
      obstacle,
    }));
    this.needs = [...ofRows, ...ofColumns].flatMap(({ statement, ...need }) =>
      statement === null || (table.source === null && need.obstacle === null) ? [] : [{ ...need, statement }],
    );
  }

  /** True if `follow` needs no map for the table, once it knows the renamed and dropped columns. */
  get isCopiedByName(): boolean {
    return this.#filled.length === 0 && isSameName(this.table.name, this.table.source ?? '');
  }

  /** Returns the column that continues a column of the source, or undefined if that was dropped. */
  heirOf(origin: string): TracedColumn | undefined {
    const heirs = this.table.columns.filter(({ value }) => value.origin === origin);
    return heirs.find(({ name }) => isSameName(name, origin)) ?? heirs[0];
  }

  /** Returns the map that does what the statements do. An ellipsis stands for each part that has an obstacle. */
  map(): string {
    const { name, source, columns, filters } = this.table;
    const hasStar = isSameName(name, source ?? '');
    const results = columns
      .filter((column) => this.#filled.includes(column) || (!hasStar && column.value.origin !== null))
      .map(({ name, value }) => named(value.obstacle === null ? value.sql : '…', name));
    const conditions = filters.map(({ sql, obstacle }) => (obstacle === null ? sql : '…'));
    const where = conditions.length > 1 ? conditions.map(asOperand).join(' AND ') : conditions[0];
    const list = [...(hasStar ? ['*'] : []), ...results].join(', ') || 'NULL';
    return `SELECT ${list} FROM ${sqlName(source ?? '')}${where === undefined ? '' : ` WHERE ${where}`}`;
  }

  /** Returns the map back that undoes the renames. It leaves the dropped columns to their defaults. */
  mapBack(sourceColumns: readonly string[]): string {
    const results = sourceColumns.flatMap((column) => {
      const heir = this.heirOf(column);
      return heir === undefined ? [] : [named(sqlName(heir.name), column)];
    });
    return `SELECT ${results.join(', ') || 'NULL'} FROM ${sqlName(this.table.name)}`;
  }
}

function obstacleOfSeeds({ seededBy, source, columns }: TracedTable): Obstacle | null {
  if (seededBy === null || source === null || columns.some(({ isKey }) => isKey)) return null;
  return { statement: seededBy, reason: "adds rows that no primary key tells from the clients' rows" };
}

function named(sql: string, column: string): string {
  return sql === sqlName(column) ? sql : `${sql} AS ${sqlName(column)}`;
}
