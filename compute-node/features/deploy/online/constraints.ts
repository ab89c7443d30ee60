/**
 * Finds the constraints between rows that hold only in the middle of a migration, such as a unique index that is
 * dropped again. A recipe sees one row, so such a constraint is proven only if blue or green enforces it too.
 */
import {
  type ForeignKey,
  foreignKeyOf,
  foreignKeysQuery,
  hasAction,
} from '../../../engine/sql/foreign-keys.ts';
import { indexDefinitionOf } from '../../../engine/sql/index-definition.ts';
import { isSameName } from '../../../engine/sql/names.ts';
import type { EmptyCopy } from './empty-copy.ts';
import { inputsOf, type PlacedStatement, type TracedTable, type Unproven } from './traced-table.ts';
import { columnValue, fingerprintOf, NULL_VALUE } from './values.ts';

const INDEXES = 'SELECT name, "unique", partial FROM pragma_index_list(?, ?)';
const INDEXED_COLUMNS = 'SELECT name, upper(coll) FROM pragma_index_xinfo(?, ?) WHERE key';

export class Constraints {
  readonly #copy: EmptyCopy;
  readonly #ofBlue: ReadonlySet<string>;
  readonly #needed = new Map<string, Unproven>();

  constructor(copy: EmptyCopy, blue: readonly TracedTable[]) {
    this.#copy = copy;
    this.#ofBlue = new Set([
      ...blue.flatMap((table) => this.#checksOf(table)),
      ...this.#referencesIn(blue).map(({ key }) => key),
    ]);
  }

  /** Returns a text for each unique key of the table, which contains the ids of its values. */
  keysOf(table: TracedTable): readonly string[] {
    return this.#checksOf(table).filter((key) => key.startsWith('UNIQUE'));
  }

  /** Returns true if blue enforces all indexes and keys of the table on the same values. */
  areAllOfBlue(table: TracedTable): boolean {
    return this.#checksOf(table).every((key) => this.#ofBlue.has(key));
  }

  /** Returns the tables that refer to the parent by a foreign key with an action. */
  childrenOf(parent: TracedTable, tables: readonly TracedTable[]): readonly TracedTable[] {
    const keys = this.#foreignKeysOf(tables).filter(
      ([, key]) => hasAction(key) && isSameName(key.parent, parent.name),
    );
    return [...new Set(keys.map(([child]) => child))];
  }

  /** Notes that the statement fails unless the table's rows meet its current constraints. */
  note(table: TracedTable, statement: PlacedStatement): void {
    if (table.source === null) return;
    const reason = `must satisfy an index or key of '${table.name}' that does not hold for the final rows`;
    for (const key of this.#checksOf(table))
      this.#need(table, key, { statement, reason, inputs: [...table.inputs] });
  }

  /** Notes that the migration fails unless the tables meet their foreign keys after the statement. */
  noteReferences(tables: readonly TracedTable[], statement: PlacedStatement): void {
    for (const { child, key, inputs } of this.#referencesIn(tables)) {
      const reason = `must satisfy a foreign key of '${child.name}' that does not hold for the final rows`;
      this.#need(child, key, { statement, reason, inputs });
    }
  }

  unproven(green: readonly TracedTable[]): readonly Unproven[] {
    const enforced = [
      ...green.flatMap((table) => this.#checksOf(table).map((key) => withRows(table, key))),
      ...this.#referencesIn(green).map(({ child, key }) => withRows(child, key)),
    ];
    return [...this.#needed].flatMap(([need, unproven]) => (enforced.includes(need) ? [] : [unproven]));
  }

  #need(table: TracedTable, key: string, unproven: Unproven): void {
    const need = withRows(table, key);
    if ((table.hasAddedRows || !this.#ofBlue.has(key)) && !this.#needed.has(need))
      this.#needed.set(need, unproven);
  }

  #foreignKeysOf(tables: readonly TracedTable[]): readonly (readonly [TracedTable, ForeignKey])[] {
    return ['main', 'temp'].flatMap((schema) =>
      this.#copy.queryRows(foreignKeysQuery(schema)).flatMap((row) => {
        const key = foreignKeyOf(row);
        const child = tables.find((one) => one.schema === schema && isSameName(one.name, key.child));
        return child === undefined ? [] : [[child, key] as const];
      }),
    );
  }

  /** Lists each column of the foreign keys that blue's rows can make fail. */
  #referencesIn(
    tables: readonly TracedTable[],
  ): readonly { readonly child: TracedTable; readonly key: string; readonly inputs: readonly string[] }[] {
    const filled = tables.filter(({ source, hasAddedRows }) => source !== null || hasAddedRows);
    return this.#foreignKeysOf(filled).flatMap(([child, key]) =>
      key.from.flatMap((from, at) => {
        const parent = tables.find((table) => isSameName(table.name, key.parent));
        const id = columnValue(child, from)?.id;
        const inputs = inputsOf([child, parent ?? child]);
        if (inputs.length === 0 || (id === NULL_VALUE.id && !child.hasAddedRows)) return [];
        const target =
          parent && withRows(parent, `${columnValue(parent, key.to[at] ?? '')?.id} ${parent.refilledBy}`);
        return [{ child, inputs, key: `${id} REFERENCES ${target}` }];
      }),
    );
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
        const contents = indexDefinitionOf(String(this.#copy.queryRows(definition, [index])))?.contents;
        return [key + fingerprintOf(table, contents ?? [])];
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
