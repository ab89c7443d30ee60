/** Reads how far a database has been migrated: its schema, its `user_version` and the entries of its journals. */
import { isJournalTable } from '../../../src/base/journal-tables.ts';
import { isSameName, quoted } from '../../engine/sql/names.ts';
import { isSameSql } from '../definitions.ts';
import type { DiffEvent } from '../diff.ts';
import { textOfRow } from '../rows.ts';
import { readSchema, type Schema, type SchemaChange, schemaChanges } from '../schema.ts';
import { type DiffSide, queryOne } from '../side.ts';
import { findObject } from './plan.ts';

export interface MigrationVersion {
  readonly schema: Schema;
  readonly userVersion: number;
  /** One text for each migration that a journal lists. */
  readonly entries: ReadonlySet<string>;
}

/** The columns in which journals name a migration, best first. The others differ from one run to the next. */
const NAMING_COLUMNS = ['migration_name', 'hash', 'version_id', 'version', 'name'];

export async function readVersion(side: DiffSide): Promise<MigrationVersion> {
  const schema = await readSchema(side);
  const entries = new Set<string>();
  for (const { name, columns } of schema.tables.values()) {
    if (!isJournalTable(name)) continue;
    const naming = namingColumnOf(columns.map((column) => column.name));
    for (const row of await queryOne(
      side,
      `SELECT ${naming === undefined ? '*' : quoted(naming)} FROM ${quoted(name)}`,
    ))
      entries.add(`${name} ${textOfRow(row)}`);
  }
  const [[userVersion] = []] = await queryOne(side, 'PRAGMA user_version');
  return { schema, userVersion: Number(userVersion), entries };
}

/** Leaves out the journal rows of migrations that `version` lists too. Their ids and times would only conflict. */
export async function* withoutSharedEntries(
  events: AsyncIterable<DiffEvent>,
  version: MigrationVersion,
): AsyncGenerator<DiffEvent> {
  for await (const event of events) {
    if (event.kind === 'row' && event.change.kind === 'insert' && isJournalTable(event.table.name)) {
      const { name, columns } = event.table;
      const value = event.change.after?.[columns.indexOf(namingColumnOf(columns) ?? '')];
      if (value !== undefined && version.entries.has(`${name} ${textOfRow([value])}`)) continue;
    }
    yield event;
  }
}

function namingColumnOf(columns: readonly string[]): string | undefined {
  return NAMING_COLUMNS.flatMap((one) => columns.filter((column) => isSameName(column, one)))[0];
}

export function isSameVersion(a: MigrationVersion, b: MigrationVersion): boolean {
  return hasMigrations(a, { from: a, to: b });
}

/** Returns true if `version` has every change that leads from one version to the other. */
export function hasMigrations(
  version: MigrationVersion,
  { from, to }: Record<'from' | 'to', MigrationVersion>,
): boolean {
  const hasChange = ({ kind, object }: SchemaChange): boolean => {
    const own = findObject(version.schema, object);
    return kind === 'dropped' ? own === undefined : own !== undefined && isSameSql(own.sql, object.sql);
  };
  const hasEntry = (entry: string): boolean =>
    to.entries.has(entry) === from.entries.has(entry) || to.entries.has(entry) === version.entries.has(entry);
  return (
    (to.userVersion === from.userVersion || to.userVersion === version.userVersion) &&
    [...from.entries, ...to.entries].every(hasEntry) &&
    schemaChanges(from.schema, to.schema).every(hasChange)
  );
}
