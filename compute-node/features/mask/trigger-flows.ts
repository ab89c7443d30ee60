/** Learns from SQLite's authorizer which columns each trigger reads and writes. */
import { quoted } from '../../engine/sql/names.ts';
import type { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import { failureOf } from './table-pairs.ts';

const ACTION = { insert: 18, read: 20, update: 23 } as const;
/** Stands for all columns of a table that gets new rows. No column has this name. */
export const NEW_ROWS = '\0';

/** Maps tables to columns, and those to the number of the mask's last statement that used them, or to 0. */
export type ColumnUses = Map<string, Map<string, number>>;

export interface TriggerFlow {
  readonly name: string;
  readonly sql: string;
  readonly reads: ColumnUses;
  readonly writes: ColumnUses;
}

export class TriggerFlows {
  readonly triggers = new Map<string, TriggerFlow>();
  /** The columns that the mask's statements assign without a trigger. */
  readonly assigned: ColumnUses = new Map();
  /** Those of them that a statement has assigned in every row, in the tables that triggers insert into. */
  readonly overwritten: ColumnUses = new Map();
  readonly statements = new Map<number, string>();
  #statement = 0;
  #current: TriggerFlow | undefined;

  /** Makes SQLite compile all triggers, because one that the mask drops or does not fire has made copies before. */
  compileAll(db: PlainDatabase): void {
    this.addNewTriggers(db);
    for (const [name = null] of db.query(
      "SELECT DISTINCT tbl_name FROM sqlite_schema WHERE type = 'trigger'",
    )) {
      const table = quoted(String(name));
      const compile = (sql: string): void => {
        this.#current = undefined;
        failureOf(() => db.query(`EXPLAIN QUERY PLAN ${sql}`));
      };
      compile(`INSERT INTO ${table} DEFAULT VALUES`);
      compile(`DELETE FROM ${table}`);
      failureOf(() => {
        const columns = db.query('SELECT name FROM pragma_table_info(?1)', [name]);
        compile(`UPDATE ${table} SET ${columns.map(([column]) => `${quoted(String(column))} = NULL`)}`);
      });
    }
  }

  addNewTriggers(db: PlainDatabase): void {
    for (const schema of ['main', 'temp']) {
      for (const row of db.query(`SELECT name, sql FROM ${schema}.sqlite_schema WHERE type = 'trigger'`)) {
        const [name, sql] = row.map(String) as [string, string];
        if (!this.triggers.has(name))
          this.triggers.set(name, { name, sql, reads: new Map(), writes: new Map() });
      }
    }
  }

  during(db: PlainDatabase, sql: string, run: () => void): void {
    this.#statement += 1;
    this.statements.set(this.#statement, sql);
    this.#current = undefined;
    run();
    for (const [table, columns] of this.assigned) {
      const latest = [...columns].filter(([, statement]) => statement === this.#statement);
      if (latest.length === 0 || !this.insertsInto(table)) continue;
      failureOf(() => {
        if (db.query(`SELECT changes() >= count(*) FROM ${quoted(table)}`)[0]?.[0] === 1n)
          this.overwritten.set(table, new Map([...(this.overwritten.get(table) ?? []), ...latest]));
      });
    }
  }

  /** `context` is the innermost trigger or view. What a view reads counts for the trigger that is being compiled. */
  note(action: number, table: string | null, column: string | null, context: string | null): void {
    if (context !== null) this.#current = this.triggers.get(context) ?? this.#current;
    if (table === null) return;
    const add = (uses: ColumnUses | undefined): void => {
      uses?.set(table, (uses.get(table) ?? new Map()).set(column ?? NEW_ROWS, this.#statement));
    };
    if (context === null) {
      if (action === ACTION.update && this.#statement > 0) add(this.assigned);
    } else if (action === ACTION.read) add(this.#current?.reads);
    else if (action === ACTION.insert || action === ACTION.update) add(this.#current?.writes);
  }

  /** Returns true if a statement of the mask has a trigger that inserts into the table. */
  insertsInto(table: string): boolean {
    return [...this.triggers.values()].some(({ writes }) => (writes.get(table)?.get(NEW_ROWS) ?? 0) > 0);
  }
}
