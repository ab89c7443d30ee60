/**
 * Protects child rows when their parent table is dropped and replaced. A rebuild does that after
 * `PRAGMA foreign_keys = OFF`, but the PRAGMA may have ended with an earlier connection.
 *
 * Invariants, while foreign keys are enforced
 * 1. DROP TABLE changes no row of another table, unless its own connection has asked for foreign keys. It still fails
 *    if a key forbids it.
 * 2. A table gets a name only if it has the parents of all rows that refer to that name. Otherwise, a new row would
 *    inherit the children of a dropped one.
 */
import { SqlFailure, type SqlValue } from '../../api.ts';
import { changesChildren, type ForeignKey, foreignKeyOf, foreignKeysQuery } from '../../sql/foreign-keys.ts';
import { foldName, isSameName, quoted } from '../../sql/names.ts';
import { objectChangeOf } from '../../sql/object-change.ts';
import { statementsIn } from '../../sql/script.ts';
import { failure } from '../sqlite/sql-errors.ts';
import type { Authorizer } from './authorizer.ts';
import type { ForeignKeys } from './foreign-keys.ts';
import type { SchemaEditor } from './schema-editor.ts';

const KEYS_OFF = "add ~foreign_keys=off to the volume's name in the URL, or use migrate()";

interface Connection extends Pick<SchemaEditor, 'database' | 'isAutocommit' | 'queryRows'> {
  /** The scripts or statements of the running request. */
  readonly request: readonly string[];
}

export class ParentTables {
  readonly #connection: Connection;
  readonly #authorizer: Authorizer;
  readonly #foreignKeys: ForeignKeys;

  constructor(connection: Connection, authorizer: Authorizer, foreignKeys: ForeignKeys) {
    this.#connection = connection;
    this.#authorizer = authorizer;
    this.#foreignKeys = foreignKeys;
  }

  /** Calls `step`, which runs the schema change `sql`, and returns SQLite's code. Throws a refusal instead. */
  step(sql: string, step: () => number): number {
    const { database } = this.#connection;
    const change = this.#authorizer.isBypassed ? null : objectChangeOf(sql);
    if (change?.type !== 'TABLE' || change.schema === 'temp' || !this.#foreignKeys.areEnforced(database))
      return step();
    const { verb, schema, name, newName, query } = change;
    const isTemporary = (): boolean => schema === null && this.#exists('temp', name);
    if (verb === 'CREATE') this.#requireParents(name, query === null ? null : `(${query})`, null);
    else if (isTemporary()) return step();
    else if (newName !== null) this.#requireParents(newName, `main.${quoted(name)}`, name);
    else if (!this.#foreignKeys.areAskedFor && this.#wouldChangeChildren(name))
      return this.#foreignKeys.without(database, step);
    return step();
  }

  /** Invariant 1. */
  #wouldChangeChildren(table: string): boolean {
    const keys = this.#keysWithRows(table);
    if (!keys.some(({ onDelete }) => changesChildren(onDelete)) || !this.#exists('main', table)) return false;
    const emptied = new Set([foldName(table)]);
    const others: ForeignKey[] = [];
    for (const parent of emptied) {
      for (const key of parent === foldName(table) ? keys : this.#keysWithRows(parent)) {
        if (key.onDelete === 'CASCADE') emptied.add(foldName(key.child));
        else if (!changesChildren(key.onDelete)) others.push(key);
      }
    }
    const obstacle = others.find(({ child }) => !emptied.has(foldName(child)) && !this.#isDeferred(child));
    if (obstacle === undefined) return true;
    throw violation(
      `rows of '${obstacle.child}' refer to '${obstacle.parent}'`,
      `drop '${obstacle.child}' first; to rebuild a table, ${KEYS_OFF}`,
    );
  }

  /** Invariant 2. `rows` selects those of the table that gets the name, and `former` is its present name. */
  #requireParents(name: string, rows: string | null, former: string | null): void {
    const keys = this.#keysWithRows(name);
    if (keys.length === 0 || this.#exists('main', name)) return;
    const dropped = this.#connection.request
      .flatMap((text) => [...statementsIn(text)])
      .flatMap(({ sql }) => {
        const change = objectChangeOf(sql);
        return change?.verb === 'DROP' ? foldName(change.name) : [];
      });
    const primaryKey = this.#query("SELECT name FROM pragma_table_xinfo(?, 'main') WHERE pk ORDER BY pk", [
      former,
    ]).map(([column]) => String(column));
    for (const key of keys) {
      // A script may drop and create each table in turn.
      if (dropped.includes(foldName(key.child)) && rows === null) continue;
      if (rows !== null && !this.#lacksParents(key, rows, key.to.length > 0 ? key.to : primaryKey)) continue;
      throw violation(
        `rows of '${key.child}' refer to rows that the new table '${name}' lacks`,
        `drop '${key.child}' first, or begin the call that drops '${name}' with PRAGMA foreign_keys = ON, so that it cascades; to keep the rows in a rebuild, ${KEYS_OFF}`,
      );
    }
  }

  #lacksParents({ child, from }: ForeignKey, rows: string, to: readonly string[]): boolean {
    if (to.length !== from.length) return true;
    // As in SQLite's own check, the parent's column decides about affinity and collation.
    const same = from.map((column, at) => `p.${quoted(to[at] ?? '')} = +c.${quoted(column)}`).join(' AND ');
    try {
      return this.#has(
        `main.${quoted(child)} c WHERE ${refers(from)} AND NOT EXISTS (SELECT 1 FROM ${rows} p WHERE ${same})`,
      );
    } catch (error) {
      if (!(error instanceof SqlFailure) || error.error.code !== 'SQLITE_ERROR') throw error;
      // A table without the key's columns can be no row's parent, and SQLite reports a missing one itself.
      return false;
    }
  }

  /** Returns the keys through which rows of other tables refer to the name. */
  #keysWithRows(parent: string): readonly ForeignKey[] {
    // A definition has each quote of the name twice.
    const [piece = ''] = foldName(parent).split(/["'`]/);
    const mentions = "instr(lower(s.sql), ?) AND instr(lower(s.sql), 'references')";
    return this.#query(foreignKeysQuery('main', mentions), [piece])
      .map(foreignKeyOf)
      .filter((key) => isSameName(key.parent, parent) && !isSameName(key.child, parent))
      .filter(({ child, from }) => this.#has(`main.${quoted(child)} c WHERE ${refers(from)}`));
  }

  /** Returns true if the child's keys may be checked only at a later commit. */
  #isDeferred(child: string): boolean {
    if (this.#connection.isAutocommit) return false;
    const declares = "main.sqlite_schema WHERE name = ? AND instr(lower(sql), 'deferred')";
    return this.#has(declares, [child]) || this.#query('PRAGMA defer_foreign_keys')[0]?.[0] === 1n;
  }

  #exists(schema: string, name: string): boolean {
    return this.#has(`${schema}.sqlite_schema WHERE type != 'trigger' AND name = ? COLLATE NOCASE`, [name]);
  }

  #has(rows: string, args: readonly SqlValue[] = []): boolean {
    return this.#query(`SELECT 1 FROM ${rows} LIMIT 1`, args).length > 0;
  }

  #query(sql: string, args: readonly SqlValue[] = []): SqlValue[][] {
    return this.#connection.queryRows(sql, args);
  }
}

function refers(columns: readonly string[]): string {
  return columns.map((column) => `c.${quoted(column)} IS NOT NULL`).join(' AND ');
}

function violation(reason: string, nextStep: string): SqlFailure {
  return failure('SQLITE_CONSTRAINT', `FOREIGN KEY constraint failed: ${reason}`, {
    extendedCode: 'SQLITE_CONSTRAINT_FOREIGNKEY',
    nextStep,
  });
}
