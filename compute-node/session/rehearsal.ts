/**
 * Finds out what statements will leave on their connection, before they run there. An empty SQLite in memory runs their
 * transaction control, their settings and stand-ins for their tables, views and triggers, and then reports its state.
 * It has no rows, so a statement that will fail on them counts as if it succeeded.
 */
import { constants, DatabaseSync } from 'node:sqlite';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { foldName, quoted } from '../engine/sql/names.ts';
import { type ObjectChange, objectChangeOf } from '../engine/sql/object-change.ts';
import { mayHavePragma } from '../engine/sql/prefilters.ts';
import { namesOf } from '../engine/sql/syntax.ts';
import { transactionEffect } from '../engine/sql/transaction-statement.ts';
import { firstWords } from '../engine/sql/words.ts';
import type { OwnQuery } from './own-query.ts';
import { type Flag, FLAGS, flagQuery, isSetting, type Setting, type Settings } from './pragma-settings.ts';

/** SQLite's schema changes slow down as they add up, so other clients get a turn after this many. */
const CHANGES_PER_TURN = 16;
const TEMPORARY_SQL = 'SELECT sql FROM sqlite_temp_schema ORDER BY rowid';
export const REAL_NAMES =
  "SELECT name FROM main.sqlite_schema WHERE type IN ('table', 'view') AND name NOT GLOB 'sqlite_*'";

export interface TemporaryObject {
  readonly name: string;
  readonly isTrigger: boolean;
  /** True if a real table or view has the same name. */
  readonly isHiding: boolean;
  /** True if a statement other than its definition names it, or if an earlier request has created it. */
  readonly isUsed: boolean;
}

export class Rehearsal implements Disposable {
  readonly #database = new DatabaseSync(':memory:');

  #changes = 0;

  constructor(isInTransaction: boolean) {
    if (isInTransaction) this.#database.exec('BEGIN');
  }

  get isInTransaction(): boolean {
    return this.#database.isTransaction;
  }

  /** Returns each temporary object's name and type, and 1 if it hides a real one. */
  get temporarySchema(): readonly (readonly unknown[])[] {
    const hides = "name COLLATE NOCASE IN (SELECT name FROM main.sqlite_schema WHERE type = 'table')";
    return this.#rows(`SELECT name, type, ${hides} FROM sqlite_temp_schema`);
  }

  /** Runs one statement if it controls a transaction or is a PRAGMA. Returns the setting that it has made. */
  run(sql: string): readonly [Flag, boolean] | null {
    const effect = transactionEffect(sql);
    // Only Tidemark knows BEGIN CONCURRENT.
    if (effect !== 'other') this.#attempt(effect === 'begin' ? 'BEGIN' : sql);
    return firstWords(sql, 4).includes('PRAGMA') ? this.#set(sql) : null;
  }

  /** A table stands in for a view too, and a trigger without a body for a trigger. */
  async define({ verb, type, schema, name, newName, table }: ObjectChange): Promise<void> {
    this.#changes += 1;
    if (this.#changes % CHANGES_PER_TURN === 0) await nextTurn();
    const target = `${schema === null ? '' : `${quoted(schema)}.`}${quoted(name)}`;
    if (verb === 'DROP') this.#attempt(`DROP ${type === 'TRIGGER' ? type : 'TABLE'} ${target}`);
    else if (newName !== null) this.#attempt(`ALTER TABLE ${target} RENAME TO ${quoted(newName)}`);
    else if (table === null) this.#attempt(`CREATE TABLE ${target} (a)`);
    else
      this.#attempt(
        `CREATE TRIGGER ${target} AFTER INSERT ON ${table.map(quoted).join('.')} BEGIN SELECT 1; END`,
      );
  }

  [Symbol.dispose](): void {
    this.#database.close();
  }

  #set(sql: string): readonly [Flag, boolean] | null {
    const database = this.#database;
    const named: Flag[] = [];
    // Other PRAGMAs could reach files, or the limits of the whole process.
    database.setAuthorizer((action, name, argument) => {
      const flag = FLAGS.find((known) => known === foldName(name ?? ''));
      if (action !== constants.SQLITE_PRAGMA || flag === undefined || argument === null)
        return constants.SQLITE_DENY;
      named.push(flag);
      return constants.SQLITE_OK;
    });
    this.#attempt(sql);
    database.setAuthorizer(null);
    const [flag] = named;
    // SQLite ignores this PRAGMA inside a transaction.
    if (flag === undefined || (flag === 'foreign_keys' && this.isInTransaction)) return null;
    return [flag, this.#rows(flagQuery(flag))[0]?.[0] === 1];
  }

  #rows(sql: string): readonly (readonly unknown[])[] {
    return this.#database.prepare(sql).all().map(Object.values);
  }

  /** A statement that SQLite refuses here will be refused on the connection too, and leaves nothing. */
  #attempt(sql: string): void {
    try {
      // Only the first statement of the text is known to be harmless.
      this.#database.prepare(sql).run();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ERR_SQLITE_ERROR') throw error;
    }
  }
}

/** Returns the settings that the statements make. */
export function settingsAfter(statements: readonly string[], isAutocommit = true): Settings {
  const settings = new Map<Setting, boolean>();
  if (!statements.some(mayHavePragma)) return settings;
  using rehearsal = new Rehearsal(!isAutocommit);
  for (const sql of statements) {
    const made = rehearsal.run(sql);
    if (made !== null && isSetting(made[0])) settings.set(made[0], made[1]);
  }
  return settings;
}

/** Returns the temporary objects after the statements. `query` runs on their connection, which may already have some. */
export async function objectsAfter(
  statements: readonly string[],
  isInTransaction: boolean,
  query: OwnQuery,
): Promise<readonly TemporaryObject[]> {
  const earlier = (await query(TEMPORARY_SQL)).flatMap(([sql]) => objectChangeOf(String(sql)) ?? []);
  const changes = [...earlier, ...statements.flatMap((sql) => objectChangeOf(sql) ?? [])];
  const named = new Set(
    changes.flatMap(({ name, newName, table }) => [name, newName ?? name, ...(table ?? [])]).map(foldName),
  );
  const used = new Set(earlier.map(({ name }) => foldName(name)));
  using rehearsal = new Rehearsal(isInTransaction);
  for (const name of (await query(REAL_NAMES)).flat().map(String)) {
    if (named.has(foldName(name)))
      await rehearsal.define({
        verb: 'CREATE',
        type: 'TABLE',
        schema: null,
        name,
        newName: null,
        table: null,
      });
  }
  for (const change of earlier) await rehearsal.define({ ...change, schema: 'temp' });
  for (const sql of statements) {
    const change = objectChangeOf(sql);
    if (change === null) rehearsal.run(sql);
    else await rehearsal.define(change);
    for (const name of namesOf(sql)) if (name !== change?.name) used.add(foldName(name));
  }
  return rehearsal.temporarySchema.map(([name, type, hides]) => ({
    name: String(name),
    isTrigger: type === 'trigger',
    isHiding: hides === 1,
    isUsed: used.has(foldName(String(name))),
  }));
}
