/** Tracks how the rows of a migrated schema follow from the old rows, and writes that as a deployment's maps. */
import type { Expression } from './expressions.ts';
import { AUDIT_LOG } from './features.ts';
import { type Column, childrenOf, type Schema, type Table, tableOf } from './schema.ts';

/** What a user knows about the tables after the migration. The tables have their new names. */
export interface Mappings {
  /** A `SELECT` from one old table for each table that needs a map and can have one. */
  readonly maps: Readonly<Record<string, string>>;
  /** The tables whose rows no map can compute: after a join, a cascade or a trigger, or seeds among old rows. */
  readonly unmappable: readonly string[];
  /** The new tables that are empty or have only seeds, so that `--own` is the truth about them. */
  readonly ownTables: readonly string[];
  readonly renamedTables: readonly { readonly from: string; readonly to: string }[];
}

/** The rows of an old table that meet all conditions. */
interface Source {
  readonly table: Table;
  readonly conditions: readonly string[];
}

export class Lineage {
  readonly #schema: Schema;
  /** Maps each table of the old schema, as the steps change it, to what it was. */
  readonly #originals: ReadonlyMap<Table, Table>;
  readonly #sources: Map<Table, Source>;
  /** The SQL for a column's value in a row of its source, by id. Other columns have their default. */
  readonly #values: Map<string, string>;
  readonly #changed = new Set<Table>();
  readonly #unmappable = new Set<Table>();
  /** The same for tables that the schema does not list. */
  readonly #otherUnmappable = new Set<string>();

  /** `schema` is the copy of `before` that the steps change. */
  constructor(before: Schema, schema: Schema) {
    this.#schema = schema;
    this.#originals = new Map(schema.tables.map((table) => [table, tableOf(before, table.name)!]));
    this.#sources = new Map(
      [...this.#originals].map(([table, old]) => [table, { table: old, conditions: [] }]),
    );
    this.#values = new Map(
      before.tables.flatMap(({ columns }) => columns.map(({ id, name }) => [id, `"${name}"`])),
    );
  }

  /** Records that a column got `value`, in the rows that meet `condition` or in all. */
  set(table: Table, column: Column, value: Expression, condition: Expression | null = null): void {
    const sql = this.#sql(value);
    const partly =
      condition && `CASE WHEN ${this.#sql(condition)} THEN ${sql} ELSE ${this.#valueOf(column)} END`;
    this.#values.set(column.id, partly ?? sql);
    this.#changed.add(table);
  }

  /** Records that a new table got a row for each row of `from` that meets `condition`. */
  fill(table: Table, from: Table, condition: Expression | null): void {
    if (this.#unmappable.has(from)) this.#unmappable.add(table);
    this.#narrow(table, from, condition === null ? [] : [this.#sql(condition)]);
  }

  delete(table: Table, condition: Expression): void {
    this.#narrow(table, table, [`(${this.#sql(condition)}) IS NOT TRUE`]);
    this.cascadeFrom(table);
  }

  cascadeFrom(table: Table): void {
    for (const child of childrenOf(this.#schema, table)) {
      this.giveUp(child);
      this.fireTriggers(child);
      this.cascadeFrom(child);
    }
  }

  /** Records that a statement ran the table's triggers. */
  fireTriggers({ name }: Table): void {
    if (this.#schema.features.some(({ kind, table }) => kind === 'audit' && table === name))
      this.giveUp(AUDIT_LOG);
  }

  /** Records that no map can compute the table. */
  giveUp(table: Table | string): void {
    if (typeof table === 'string') this.#otherUnmappable.add(table);
    else this.#unmappable.add(table);
  }

  /** Tells whether the table's rows come from an old table. */
  hasSource(table: Table): boolean {
    return this.#sources.has(table);
  }

  mappings(): Mappings {
    const { tables } = this.#schema;
    const renamed = tables.filter((table) => (this.#originals.get(table) ?? table).name !== table.name);
    const mappable = tables.filter((table) => !this.#unmappable.has(table));
    const mapped = mappable.filter(
      (table) => this.hasSource(table) && (this.#changed.has(table) || renamed.includes(table)),
    );
    return {
      maps: Object.fromEntries(mapped.map((table) => [table.name, this.#mapOf(table)])),
      unmappable: [...namesOf(tables.filter((table) => !mappable.includes(table))), ...this.#otherUnmappable],
      ownTables: namesOf(mappable.filter((table) => !this.hasSource(table))),
      renamedTables: renamed.map((table) => ({ from: this.#originals.get(table)!.name, to: table.name })),
    };
  }

  #narrow(table: Table, from: Table, conditions: readonly string[]): void {
    const source = this.#sources.get(from);
    if (source !== undefined)
      this.#sources.set(table, { ...source, conditions: [...source.conditions, ...conditions] });
    this.#changed.add(table);
  }

  /** Users write `*` where the table has kept its columns, and leave out a new column that has its default. */
  #mapOf(table: Table): string {
    const { table: old, conditions } = this.#sources.get(table)!;
    const hasStar = old.columns.every(({ id, name }) =>
      table.columns.some((column) => column.id === id && column.name === name),
    );
    const results = table.columns
      .filter(({ id, name }) => this.#values.has(id) || old.columns.some((column) => column.name === name))
      .map((column) => ({ value: this.#valueOf(column), name: `"${column.name}"` }))
      .filter(({ value, name }) => !hasStar || value !== name)
      .map(({ value, name }) => (value === name ? name : `${value} AS ${name}`));
    const where = conditions.length === 0 ? '' : ` WHERE (${conditions.join(') AND (')})`;
    return `SELECT ${[...(hasStar ? ['*'] : []), ...results].join(', ')} FROM "${old.name}"${where}`;
  }

  #valueOf({ id, defaultValue }: Column): string {
    return this.#values.get(id) ?? defaultValue ?? 'NULL';
  }

  #sql(expression: Expression): string {
    return expression((column) => {
      const value = this.#valueOf(column).replace(/^(?!"[^"]*"$).*/s, '($&)');
      return column.collation === undefined ? value : `(${value} COLLATE ${column.collation})`;
    });
  }
}

function namesOf(tables: readonly Table[]): string[] {
  return tables.map(({ name }) => name);
}
