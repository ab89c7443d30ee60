/**
 * Carries out a migration plan in the merge's transaction. A table is changed with ALTER TABLE if that yields
 * its merged definition, and is rebuilt otherwise. Foreign keys must be off if the plan alters tables.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { SqlFailure } from '../../../engine/api.ts';
import { isUniqueIndex } from '../../../engine/sql/index-definition.ts';
import { isSameName, quoted } from '../../../engine/sql/names.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';
import { createsVectorIndex } from '../../vectors/index-definition.ts';
import { isSameSql } from '../definitions.ts';
import { type NumberChange, raiseCounter } from '../numbers.ts';
import type { SchemaObject } from '../schema.ts';
import { type DiffSide, queryOne, type Row } from '../side.ts';
import { Conflicts } from './conflicts.ts';
import { droppedTables, findObject, isReplaced, type MigrationPlan } from './plan.ts';
import { isConstraintFailure, loosen, tighten } from './rebuild.ts';
import type { TablePlan } from './table-plan.ts';

export class Migrator {
  /** The tables that the merge created, which have none of the target's rows. */
  readonly created = new Set<string>();
  /** The tables whose new definition may have broken a foreign key. */
  readonly changed = new Set<string>();
  readonly #side: DiffSide;
  readonly #plan: MigrationPlan;
  readonly #loose: TablePlan[] = [];
  /** The indexes, views and triggers of the merged schema. */
  #wanted: readonly SchemaObject[] = [];
  /** The target's AUTOINCREMENT counters, which DROP TABLE discards. */
  #counters: readonly Row[] = [];

  constructor(side: DiffSide, plan: MigrationPlan) {
    this.#side = side;
    this.#plan = plan;
  }

  /** Gives every table the columns and the key that the source's changes to `changedTables` expect. */
  async beforeRows(changedTables: readonly string[]): Promise<void> {
    const { changes, tables, schemas, altersTables } = this.#plan;
    if (changes.length === 0 && !altersTables) return;
    if (schemas.target.tables.has('sqlite_sequence'))
      this.#counters = await queryOne(this.#side, 'SELECT name, seq FROM sqlite_sequence');
    const matched = tables.filter(
      ({ name, key, altersTarget }) => key !== null && (altersTarget || changedTables.includes(name)),
    );
    for (const table of matched) if (table.migratedIn === 'source') await this.#renameColumns(table);
    await this.#dropOutdatedObjects();
    for (const name of droppedTables(this.#plan)) {
      await this.#run(`DROP TABLE ${quoted(name)}`);
      this.changed.add(name);
    }
    const newTables = changes.filter(({ kind, object }) => kind === 'created' && object.type === 'table');
    for (const { name, sql } of [
      ...newTables.map(({ object }) => object),
      ...tables.filter(isReplaced).map(({ merged }) => merged),
    ]) {
      await this.#run(sql);
      this.created.add(name);
    }
    for (const table of matched) {
      if (!table.isRekeyed && (!table.altersTarget || (await this.#alterInPlace(table)))) continue;
      await loosen(this.#side, table);
      this.#loose.push(table);
      this.changed.add(table.name);
    }
    // With its index in place, a row that violates a new unique index is named as a conflict. The index must
    // wait if the source's changes are what removes the duplicates.
    for (const index of await this.#missing('index')) {
      if (this.#loose.some(({ name }) => isSameName(name, index.table))) continue;
      // A vector index waits for the rows, because the source may have corrected invalid vectors.
      if (createsVectorIndex(index.sql)) continue;
      await this.#run(index.sql).catch((error: unknown) => {
        if (!isConstraintFailure(error)) throw error;
      });
    }
  }

  /** Completes the schema, and returns the rows that violate a constraint of a rebuilt table. */
  async afterRows(numbers: readonly NumberChange[]): Promise<Conflicts> {
    const violations = new Conflicts();
    for (const table of this.#loose) {
      await tighten(this.#side, table, violations, async () => {
        await this.#restoreCounter(table, numbers);
        for (const index of await this.#missing('index'))
          if (isSameName(index.table, table.name)) await this.#run(index.sql);
      });
    }
    for (const table of this.#plan.tables) await this.#restoreCounter(table, []);
    if (this.#plan.changes.length === 0 && !this.#plan.altersTables) return violations;
    for (const type of ['index', 'view', 'trigger'])
      for (const { sql } of await this.#missing(type)) await this.#run(sql);
    await this.#verifyTables();
    return violations;
  }

  /** RENAME COLUMN also updates the target's own indexes, views, triggers and foreign keys. */
  async #renameColumns({ name: table, columns, dropped, merged }: TablePlan): Promise<void> {
    const definitions = definitionOf(merged.sql).columns;
    const renamed = columns.flatMap(({ name, target }) =>
      target === null || target.name === name ? [] : [{ from: target.name, name }],
    );
    const clashing = dropped.filter(({ name }) => columns.some((column) => isSameName(column.name, name)));
    const rename = (from: string, to: string): Promise<void> =>
      this.#run(`ALTER TABLE ${quoted(table)} RENAME COLUMN ${quoted(from)} TO ${to}`);
    // A column whose name another one needs first gets a temporary name. A direct rename is easier to prove later.
    const isNeeded = (from: string): boolean => renamed.some(({ name }) => isSameName(name, from));
    for (const [index, { from }] of renamed.entries())
      if (isNeeded(from)) await rename(from, `tidemark_renamed_${index}`);
    for (const [index, { name }] of clashing.entries()) await rename(name, `tidemark_dropped_${index}`);
    for (const [index, { from, name }] of renamed.entries()) {
      const spelling = definitions.find((column) => column.name === name)?.spelling;
      await rename(isNeeded(from) ? `tidemark_renamed_${index}` : from, spelling ?? quoted(name));
    }
  }

  async #dropOutdatedObjects(): Promise<void> {
    const { changes, schemas } = this.#plan;
    const present = (await this.#objects()).filter(({ type }) => type !== 'table');
    const changed = { objects: changes.map(({ object }) => object) };
    const kept = present
      .filter((object) => findObject(changed, object) === undefined)
      .map((object) => {
        // An object that both sides had in common must stay so, whatever the renames did to it.
        const theirs = findObject(schemas.source, object);
        return theirs !== undefined && theirs.sql === findObject(schemas.target, object)?.sql
          ? theirs
          : object;
      });
    const added = changes.filter(({ kind, object }) => kind !== 'dropped' && object.type !== 'table');
    this.#wanted = [...kept, ...added.map(({ object }) => object)];
    for (const object of present) {
      const sql = findObject({ objects: this.#wanted }, object)?.sql ?? '';
      if (object.type === 'index' ? isSameSql(sql, object.sql) : sql === object.sql) continue;
      await this.#run(`DROP ${object.type} IF EXISTS ${quoted(object.name)}`);
      if (object.type === 'index' && isUniqueIndex(object.sql)) this.changed.add(object.table);
    }
  }

  /** Drops and adds columns. Returns false, and changes nothing, if that does not yield the definition. */
  async #alterInPlace({ name, merged, columns }: TablePlan): Promise<boolean> {
    const added = columns.filter(({ target }) => target === null);
    if (added.some(({ isVolatile }) => isVolatile)) return false;
    const sqlOf = async (): Promise<string> =>
      String(
        (
          await queryOne(this.#side, `SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = ?1`, [
            name,
          ])
        )[0]?.[0],
      );
    const [present, wanted] = [definitionOf(await sqlOf()).columns, definitionOf(merged.sql).columns];
    const lacks = (list: typeof present, column: string): boolean =>
      !list.some((other) => other.name === column);
    const additions = wanted.filter((column) => lacks(present, column.name));
    // Generated columns come after the columns that they use, so columns are dropped in reverse order.
    const actions = [
      ...additions.map(({ sql }) => `ADD COLUMN ${sql}`),
      ...present
        .filter((column) => lacks(wanted, column.name))
        .reverse()
        .map((column) => `DROP COLUMN ${quoted(column.name)}`),
    ];
    await this.#run('SAVEPOINT alter_in_place');
    let isDone = false;
    try {
      for (const action of actions) await this.#run(`ALTER TABLE ${quoted(name)} ${action}`);
      isDone = isSameSql(await sqlOf(), merged.sql);
    } catch (error) {
      if (
        !isConstraintFailure(error) &&
        !(error instanceof SqlFailure && error.error.code === 'SQLITE_ERROR')
      )
        throw error;
    }
    if (!isDone) await this.#run('ROLLBACK TO alter_in_place');
    await this.#run('RELEASE alter_in_place');
    if (additions.some(({ references }) => references.length > 0)) this.changed.add(name);
    return isDone;
  }

  async #restoreCounter({ name, merged }: TablePlan, numbers: readonly NumberChange[]): Promise<void> {
    if (!definitionOf(merged.sql).isAutoincrement) return;
    const own = this.#counters.find(([table]) => table === name)?.[1];
    // A rebuild counts the highest key too, even if an UPDATE assigned it.
    const [[highest] = []] = await queryOne(
      this.#side,
      `SELECT max(${quoted(merged.keyColumns[0] ?? '')}) FROM ${quoted(name)}`,
    );
    for (const value of [own, highest, numbers.find(({ table }) => table === name)?.after])
      if (typeof value === 'bigint') await raiseCounter(this.#side, name, value);
  }

  /** Verifies that no rename has left a table with a definition that the source does not have. */
  async #verifyTables(): Promise<void> {
    const { schemas, into } = this.#plan;
    for (const { type, name, sql } of await this.#objects()) {
      const theirs = type === 'table' ? schemas.source.tables.get(name) : undefined;
      const isUnchangedInTarget = schemas.target.tables.get(name)?.sql === schemas.base.tables.get(name)?.sql;
      if (theirs === undefined || !isUnchangedInTarget || isSameSql(sql, theirs.sql)) continue;
      throw new TidemarkError(
        'MERGE_CONFLICT',
        `table '${name}' would not get the definition that it has in the source`,
        {
          nextStep: `Give it that definition in '${into}', then merge again.`,
        },
      );
    }
  }

  async #missing(type: string): Promise<readonly SchemaObject[]> {
    const objects = await this.#objects();
    return this.#wanted.filter(
      (object) => object.type === type && findObject({ objects }, object) === undefined,
    );
  }

  async #objects(): Promise<readonly SchemaObject[]> {
    const rows = await queryOne(
      this.#side,
      'SELECT type, name, tbl_name, sql FROM sqlite_schema WHERE sql IS NOT NULL',
    );
    return rows.map(([type, name, table, sql]) => ({
      type: String(type),
      name: String(name),
      table: String(table),
      sql: String(sql),
    }));
  }

  async #run(sql: string): Promise<void> {
    await queryOne(this.#side, sql);
  }
}
