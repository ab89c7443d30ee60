/**
 * Finds the constraints between rows that hold only in the middle of a migration, such as a unique index that is
 * dropped again. A recipe sees one row, so such a constraint is proven only if blue or green enforces it too.
 */
import { keywordOf } from '../../engine/sql/syntax.ts';
import { tokensOf } from '../../engine/sql/tokens.ts';
import type { EmptyCopy } from './empty-copy.ts';
import type { PlacedStatement, TracedTable, Unproven } from './traced-table.ts';
import { columnValue, fingerprintOf, NULL_VALUE } from './values.ts';

const INDEXES = 'SELECT name, "unique", partial FROM pragma_index_list(?, ?)';
const INDEXED_COLUMNS = 'SELECT name, upper(coll) FROM pragma_index_xinfo(?, ?) WHERE key';

export class UniqueKeys {
  readonly #copy: EmptyCopy;
  readonly #ofBlue: ReadonlySet<string>;
  readonly #needed = new Map<string, Unproven>();

  constructor(copy: EmptyCopy, blue: readonly TracedTable[]) {
    this.#copy = copy;
    this.#ofBlue = new Set(blue.flatMap((table) => this.#checksOf(table)));
  }

  /** Returns a text for each unique key of the table, which contains the ids of its values. */
  keysOf(table: TracedTable): readonly string[] {
    return this.#checksOf(table).filter((key) => key.startsWith('UNIQUE'));
  }

  /** Notes that the statement fails unless the table's rows meet its current constraints. */
  note(table: TracedTable, statement: PlacedStatement): void {
    if (table.source === null) return;
    const reason = `must satisfy an index or key of '${table.name}' that does not hold for the final rows`;
    for (const key of this.#checksOf(table)) {
      const need = withRows(table, key);
      if ((table.hasAddedRows || !this.#ofBlue.has(key)) && !this.#needed.has(need))
        this.#needed.set(need, { statement, reason, inputs: [...table.inputs] });
    }
  }

  unproven(green: readonly TracedTable[]): readonly Unproven[] {
    const enforced = green.flatMap((table) => this.#checksOf(table).map((key) => withRows(table, key)));
    return [...this.#needed].flatMap(([need, unproven]) => (enforced.includes(need) ? [] : [unproven]));
  }

  /** Includes the indexes of expressions that are not unique, because an expression can fail. */
  #checksOf(table: TracedTable): readonly string[] {
    const { name, schema, columns } = table;
    const ofIndexes = this.#copy
      .queryRows(INDEXES, [name, schema])
      .flatMap(([index = null, isUnique, isPartial]) => {
        const parts = this.#copy.queryRows(INDEXED_COLUMNS, [index, schema]);
        const ids = parts.map(([column]) => (column === null ? '' : columnValue(table, String(column))?.id));
        const key = `${isUnique ? 'UNIQUE' : 'INDEX'} ${parts.map(([, collation], at) => `${ids[at]} ${collation}`).sort()}`;
        if (!isPartial && !ids.includes('')) return isUnique && !ids.includes(NULL_VALUE.id) ? [key] : [];
        const definition = `SELECT sql FROM ${schema}.sqlite_schema WHERE type = 'index' AND name = ?`;
        const tokens = tokensOf(String(this.#copy.queryRows(definition, [index])));
        return [key + fingerprintOf(table, tokens.slice(tokens.map(keywordOf).indexOf('(')))];
      });
    return [
      ...columns.flatMap(({ isRowid, value }) => (isRowid ? `UNIQUE ${value.id} BINARY` : [])),
      ...ofIndexes,
    ];
  }
}

function withRows({ source, filters }: TracedTable, key: string): string {
  return JSON.stringify([source, filters, key]);
}
