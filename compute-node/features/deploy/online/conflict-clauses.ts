/**
 * Proves two kinds of INSERT with a conflict clause.
 *
 * 1. The outcome of inserting constant rows depends only on the rows that collide with them. A stage with those `seeds`
 *    rejects both the old and the new version of such a row, so green halts if a client writes one. Unless the
 *    statement replaces rows, an update that keeps all unique values is exempt.
 * 2. The rows of a copy cannot collide in keys that blue enforces too, so OR IGNORE only filters them one by one.
 */
import { isUniqueIndex } from '../../../engine/sql/index-definition.ts';
import { quoted } from '../../../engine/sql/names.ts';
import { hasKeyword, textOf } from '../../../engine/sql/syntax.ts';
import { tempTrigger } from '../plan/trigger-syntax.ts';
import type { Constraints } from './constraints.ts';
import type { EmptyCopy } from './empty-copy.ts';
import { hasSubquery, type RowStatement, valuesOf } from '../../../engine/sql/row-statements.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';
import type { Write } from './row-writes.ts';
import { isRowidName, type TracedTable } from './traced-table.ts';

/** The size of the rules is limited, so further seeds stay unproven. */
const MAX_SEED_BYTES = 32 * 1_024;
const INDEXES = "SELECT sql FROM sqlite_schema WHERE tbl_name = ? AND type = 'index' AND sql NOTNULL";

export class ConflictClauses {
  readonly #copy: EmptyCopy;
  readonly #constraints: Constraints;
  #seedBytes = 0;

  constructor(copy: EmptyCopy, constraints: Constraints) {
    this.#copy = copy;
    this.#constraints = constraints;
  }

  /** Takes a traced statement whose shape is proven. Returns true if the table's stages now cover its clause. */
  settle(write: Write, table: TracedTable, rows: RowStatement): boolean {
    if (rows.verb !== 'INSERT' || !rows.resolvesConflicts || !rows.isRowByRow) return false;
    if (table.source === null || table.isVirtual || table.schema !== 'main') return false;
    if (hasKeyword(write.sql, 'UPDATE', 'RETURNING')) return false;
    const ignores = rows.conflictAction === 'IGNORE';
    const isCopy = !table.hasAddedRows;
    const isSettled = isCopy
      ? ignores && this.#constraints.areAllOfBlue(table)
      : this.#watchSeeds(write, table, rows);
    if (!isSettled) return false;
    table.needsStages = true;
    if (isCopy || mayReplace(rows, table)) table.filters = [...table.filters, write.number];
    return true;
  }

  #watchSeeds(write: Write, table: TracedTable, rows: RowStatement): boolean {
    const { columns, query } = rows;
    if (valuesOf(query) === null || hasSubquery(query) || write.hiddenInput !== null) return false;
    const keys = this.#constraints.keysOf(table);
    if (
      table.columns.some(
        ({ name, value }) =>
          isRowidName(name) || (value.isVolatile && keys.some((key) => key.includes(value.id))),
      )
    )
      return false;
    const name = quoted(table.name);
    const key = definitionOf(table.sql).hasRowid
      ? ['_rowid_']
      : table.columns.flatMap((column) => (column.isKey ? quoted(column.name) : []));
    const seeds = [
      ...this.#copy.queryRows(INDEXES, [table.name]).map(String).filter(isUniqueIndex),
      `INSERT OR ABORT INTO temp.${name} ${columns === null ? '' : `(${columns.map(quoted).join()})`} ${textOf(write.sql, query)}`,
      tempTrigger('_tidemark_seeds', `AFTER INSERT ON temp.${name}`, [
        `DELETE FROM ${name} WHERE ${key.map((part) => `${part} = new.${part} COLLATE BINARY`).join(' AND ')}`,
      ]),
    ];
    const seedReads = table.columns.flatMap(({ value }) =>
      keys.some((one) => one.includes(value.id)) ? value.reads : [],
    );
    const dependsOnKeys = table.filters.length === 0 && !mayReplace(rows, table);
    const stage = { ...table.stageFor(), seeds, ...(dependsOnKeys && { seedReads }), continues: false };
    this.#seedBytes += Buffer.byteLength(JSON.stringify(stage));
    if (this.#seedBytes > MAX_SEED_BYTES) return false;
    table.append(stage);
    return true;
  }
}

function mayReplace({ conflictAction }: RowStatement, table: TracedTable): boolean {
  return conflictAction === 'REPLACE' || definitionOf(table.sql).conflictActions.includes('REPLACE');
}
