/**
 * The rule for a DROP TABLE that would change another table's rows, on a connection that has said nothing about foreign
 * keys. Its program may have turned them off on an earlier connection, so neither a cascade nor orphans are safe.
 *
 * 1. Outside a transaction, the drop is refused.
 * 2. In a transaction, it runs without the actions. The commit then fails unless the children are gone, or another
 *    table has been renamed to the name and has their parents.
 *
 * SQLite's authorizer says what each statement does, and its schema cookie what a ROLLBACK TO has undone.
 */
import type { SqlFailure, SqlValue } from '../../api.ts';
import { changesChildren, type ForeignKey, foreignKeyOf, foreignKeysQuery } from '../../sql/foreign-keys.ts';
import { foldName, isSameName, quoted } from '../../sql/names.ts';
import { transactionStatementOf } from '../../sql/transaction-statement.ts';
import { firstWords } from '../../sql/words.ts';
import { failure } from '../sqlite/sql-errors.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';
import type { Authorizer, TableUses } from './authorizer.ts';
import type { FalseShadowTables } from './false-shadow-tables.ts';
import type { ForeignKeys } from './foreign-keys.ts';
import type { SchemaEditor } from './schema-editor.ts';

const DONE = 101;
const KEYS_OF = foreignKeysQuery('main', 'lower(s.name) IN (SELECT value FROM json_each(?))');
const ORPHANS = "pragma_foreign_key_check(?1, 'main') WHERE parent = ?2 COLLATE NOCASE";
const ADVICE =
  "To keep the rows, rebuild the table in one transaction, or add ~foreign_keys=off to the volume's name in the URL. To let the foreign keys act, add ~foreign_keys=on, or begin the call with PRAGMA foreign_keys = ON.";

type Connection = SchemaEditor & { lastError(): SqlFailure };

/** A table that the open transaction has dropped without the actions. All names are in lower case. */
interface Drop {
  readonly name: string;
  /** The tables whose rows have lost their parents and that still exist, each with all tables that it refers to. */
  readonly children: Map<string, readonly string[]>;
  /** For each child, the rowids that had no parent before, as JSON. */
  readonly oldOrphans: ReadonlyMap<string, string>;
  /** True if a statement has read or renamed a child since, so that its rows may outlive it. */
  mayBeCopied: boolean;
  /** What has last happened to the name. The children's keys follow a table that is renamed away. */
  fate: 'dropped' | 'created' | 'renamed away';
}

export class DroppedParents {
  readonly #connection: Connection;
  readonly #authorizer: Authorizer;
  readonly #foreignKeys: ForeignKeys;
  readonly #falseShadows: FalseShadowTables;
  /** The drops by their own names, and by those of their children. */
  readonly #drops = new Map<string, Set<Drop>>();
  /** How to forget each schema change since the first drop, with the schema cookie before it. */
  readonly #undo: { readonly cookie: number; readonly undo: () => void }[] = [];
  /** The name of the savepoint that has begun the transaction, so that its RELEASE commits. */
  #outerSavepoint: string | null = null;

  constructor(
    connection: Connection,
    authorizer: Authorizer,
    foreignKeys: ForeignKeys,
    falseShadows: FalseShadowTables,
  ) {
    this.#falseShadows = falseShadows;
    this.#connection = connection;
    this.#authorizer = authorizer;
    this.#foreignKeys = foreignKeys;
  }

  /** Call it before each step. Returns false for nearly all of them, which run without `step`. */
  concerns(statement: PreparedStatement): boolean {
    const { kind, isQuery, isBetweenRows, isExplain } = statement;
    if (kind === 'begin') this.#outerSavepoint = null;
    if (kind === 'other' && !isQuery && this.#connection.isAutocommit)
      this.#outerSavepoint = transactionStatementOf(statement.sql).name;
    if (kind !== 'schema' && this.#undo.length === 0) return false;
    return (
      kind !== 'pragma' && kind !== 'rollback' && !isBetweenRows && !isExplain && !this.#authorizer.isBypassed
    );
  }

  /** Calls `step` and returns its result. Throws a refusal instead, before the statement has had any effect. */
  step({ sql }: PreparedStatement, step: () => number): number {
    const { database } = this.#connection;
    const isDrop = firstWords(sql, 1)[0] === 'DROP';
    if (this.#undo.length === 0 && !(isDrop && this.#foreignKeys.areEnforced(database))) return step();
    const cookie = this.#forgetUndone();
    const { effect, name } = transactionStatementOf(sql);
    if (effect === 'commit' || (effect === 'release' && name === this.#outerSavepoint))
      this.#requireParents();
    if (effect !== 'other') return step();

    const uses = this.#authorizer.tableUses(database, sql, (prepare) => this.#falseShadows.prepare(prepare));
    if (uses === null) throw this.#connection.lastError();
    const isChild = this.#dropsOf(uses.dropped).some(({ children }) => children.has(uses.dropped ?? ''));
    const drop = this.#dropWithoutActions(uses, isChild);
    // SQLite would count the rows of a dropped parent's child as violations that the DROP has removed.
    const code = drop !== null || isChild ? this.#foreignKeys.without(database, step) : step();
    if (uses.dropped === null) this.#noteReads(uses);
    if (code === DONE) this.#noteChange(cookie, uses, drop);
    return code;
  }

  endTransaction(): void {
    this.#drops.clear();
    this.#undo.length = 0;
  }

  /** Returns null if the statement drops nothing, or if its foreign keys may act. Throws under rule 1. */
  #dropWithoutActions({ dropped: name, read, written }: TableUses, isChild: boolean): Drop | null {
    if (name === null) return null;
    const hasActions = [...written].some((table) => table !== name);
    if (!isChild && (!hasActions || this.#foreignKeys.areAskedFor)) return null;
    const keys = this.#query(KEYS_OF, [JSON.stringify([...read.union(written)])]).map(foreignKeyOf);
    const used = keys.filter((key) => refersTo(key, name) && this.#hasChildRows(key));
    const acting = used.find(({ onDelete }) => isChild || changesChildren(onDelete));
    if (acting === undefined) return null;
    if (this.#connection.isAutocommit)
      throw violation(`dropping '${acting.parent}' would change rows of '${acting.child}'`, acting);
    const children = new Map<string, readonly string[]>();
    const oldOrphans = new Map<string, string>();
    const keysByChild = Map.groupBy(keys, ({ child }) => child);
    for (const { child } of used) {
      const [[rowids] = []] = this.#query(`SELECT json_group_array(rowid) FROM ${ORPHANS}`, [child, name]);
      children.set(foldName(child), keysByChild.get(child)?.map(({ parent }) => foldName(parent)) ?? []);
      oldOrphans.set(foldName(child), String(rowids));
    }
    return { name, children, oldOrphans, mayBeCopied: false, fate: 'dropped' };
  }

  /** A write to one of a child's parents reads the child too, but only to check its keys. */
  #noteReads({ read, written, altered }: TableUses): void {
    for (const table of altered === null ? read : [...read, altered]) {
      for (const drop of this.#dropsOf(table))
        drop.mayBeCopied ||= drop.children.get(table)?.every((parent) => !written.has(parent)) === true;
    }
  }

  #noteChange(cookie: number, { dropped, created, altered }: TableUses, own: Drop | null): void {
    const table = dropped ?? created ?? altered;
    if (table === null || (own === null && !this.#drops.has(table)) || this.#cookie() === cookie) return;
    const remember = (undo: () => void): void => void this.#undo.push({ cookie, undo });
    for (const drop of this.#dropsOf(table)) {
      const { name, children, fate } = drop;
      const parents = children.get(table);
      if (parents !== undefined && dropped !== null) {
        children.delete(table);
        remember(() => children.set(table, parents));
      }
      if (name !== table || fate === 'renamed away') continue;
      if (altered === null) drop.fate = dropped === null ? 'created' : 'dropped';
      else if (!this.#exists(table)) drop.fate = 'renamed away';
      remember(() => Object.assign(drop, { fate }));
    }
    if (own === null) return;
    for (const name of [own.name, ...own.children.keys()]) {
      const drops = this.#drops.getOrInsertComputed(name, () => new Set()).add(own);
      remember(() => drops.delete(own));
    }
  }

  /** Rule 2. As with a deferred foreign key, the transaction stays open if this throws. */
  #requireParents(): void {
    const drops = new Set([...this.#drops.values()].flatMap((some) => [...some]));
    const unsettled = [...drops].filter(({ children, mayBeCopied }) => children.size > 0 || mayBeCopied);
    if (unsettled.length === 0) return;
    const keys = Map.groupBy(this.#query(foreignKeysQuery()).map(foreignKeyOf), ({ parent }) =>
      foldName(parent),
    );
    for (const drop of unsettled) {
      const [child = ''] = drop.oldOrphans.keys();
      const broken =
        drop.fate === 'renamed away'
          ? { child }
          : keys.get(drop.name)?.find((key) => this.#isBroken(drop, key));
      if (broken !== undefined)
        throw violation(
          `the transaction has dropped '${drop.name}', and with it the parents of rows of '${broken.child}'`,
          broken,
        );
    }
  }

  #isBroken({ name, fate, oldOrphans }: Drop, key: ForeignKey): boolean {
    if (fate === 'created' || !this.#exists(name)) {
      const refers = key.from.map((column) => `${quoted(column)} IS NOT NULL`).join(' AND ');
      return refersTo(key, name) && this.#has(`main.${quoted(key.child)} WHERE ${refers}`);
    }
    // The rows of a table without rowids can only be counted.
    const isNew = 'count(*) > json_array_length(?3) OR max(rowid NOT IN (SELECT value FROM json_each(?3)))';
    const before = oldOrphans.get(foldName(key.child)) ?? '[]';
    return this.#query(`SELECT ${isNew} FROM ${ORPHANS}`, [key.child, name, before])[0]?.[0] === 1n;
  }

  #hasChildRows({ child, parent, from, to, hasParent }: ForeignKey): boolean {
    // As in SQLite's own action, the parent's column decides about the collation.
    const same = from.map((column, at) => `p.${quoted(to[at] ?? '')} = c.${quoted(column)}`).join(' AND ');
    return hasParent && this.#has(`main.${quoted(child)} c JOIN main.${quoted(parent)} p ON ${same}`);
  }

  /** Returns the schema cookie, and forgets the changes that a ROLLBACK TO has undone. */
  #forgetUndone(): number {
    const cookie = this.#cookie();
    while ((this.#undo.at(-1)?.cookie ?? Number.NEGATIVE_INFINITY) >= cookie) this.#undo.pop()?.undo();
    return cookie;
  }

  #dropsOf(table: string | null): readonly Drop[] {
    return table === null ? [] : [...(this.#drops.get(table) ?? [])];
  }

  #cookie(): number {
    return Number(this.#query('PRAGMA main.schema_version')[0]?.[0]);
  }

  #exists(table: string): boolean {
    return this.#has("main.sqlite_schema WHERE type = 'table' AND rootpage > 0 AND name = ? COLLATE NOCASE", [
      table,
    ]);
  }

  #has(rows: string, args: readonly string[] = []): boolean {
    return this.#query(`SELECT 1 FROM ${rows} LIMIT 1`, args).length > 0;
  }

  #query(sql: string, args: readonly string[] = []): SqlValue[][] {
    return this.#authorizer.bypass(() => this.#connection.queryRows(sql, args));
  }
}

function refersTo({ child, parent }: ForeignKey, table: string): boolean {
  return isSameName(parent, table) && !isSameName(child, table);
}

function violation(reason: string, { child }: Pick<ForeignKey, 'child'>): SqlFailure {
  return failure('SQLITE_CONSTRAINT', `FOREIGN KEY constraint failed: ${reason}`, {
    extendedCode: 'SQLITE_CONSTRAINT_FOREIGNKEY',
    nextStep: `Drop '${child}' first. ${ADVICE}`,
  });
}
