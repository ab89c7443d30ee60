/** Compares a volume's journal with a folder, and refuses where it is unclear which migrations the volume lacks. */
import { foldName, isInternalName, isSameName, quoted } from '../../../compute-node/engine/sql/api.ts';
import type { TidemarkError } from '../../../src/base/errors.ts';
import { isJournalTable } from '../../../src/base/journal-tables.ts';
import type { JournalOptions } from './api.ts';
import {
  forSmallResults,
  queryAll,
  queryOne,
  type Rows,
  type SqlConnection,
} from '../../remote/connection.ts';
import { refusal, toRunAnyway } from './formats/errors.ts';
import { findMigration, type MigrationFolder } from './folder.ts';
import type { JournalEntry, Migration } from './formats/format.ts';
import { compareNames, numberOf, versionOf } from './formats/names.ts';
import { areIndependent, type Twin, twinsOf } from './twins.ts';

export interface JournalState {
  /** The journal's columns. There are none if it does not exist. */
  readonly columns: readonly string[];
  /** The entry that `resolve` must settle before anything else. */
  readonly dirty: JournalEntry | null;
  /** The migrations that `baseline` must record. */
  readonly assumed: readonly Migration[];
  /** The migrations to run, in order. */
  readonly pending: readonly Migration[];
  /** The keys of applied migrations that the folder lacks. */
  readonly unknown: readonly string[];
  /** The twins of pending migrations. Only running them shows whether they do harm. */
  readonly twins: readonly Twin[];
}

export async function readJournal(
  connection: SqlConnection,
  folder: MigrationFolder,
  options: JournalOptions,
): Promise<JournalState> {
  const { columns, entries } = await readEntries(forSmallResults(connection), folder);
  if (entries.length === 0 && options.baseline === undefined) {
    const doubt = await otherHistory(connection, folder);
    // Outside a transaction, the evidence may be that of a command which has just begun the journal.
    if (doubt !== null && (await readEntries(connection, folder)).entries.length === 0) throw doubt;
  }
  const dirty = entries.find(({ isDirty }) => isDirty) ?? null;
  if (dirty !== null && options.resolve === undefined) {
    const step =
      dirty.undoing === undefined ? `migration ${dirty.key}` : `the down step of ${dirty.undoing.name}`;
    throw refusal(
      `${folder.journal} says that ${step} was begun and not finished, so a part of it may be applied`,
      'Complete it by hand and pass --resolve applied, or undo it and pass --resolve rolled-back.',
    );
  }
  const valid = entries.flatMap((entry): JournalEntry[] => {
    if (entry.undoing !== undefined) return options.resolve === 'applied' ? [] : [{ key: entry.undoing.key }];
    return !entry.isDirty || options.resolve === 'applied' ? [entry] : [];
  });
  const applied = appliedOf(folder, valid, options);
  const { migrations } = folder;
  const keys = new Set(migrations.map(({ key }) => key));
  const unknown = valid.filter(({ key }) => !keys.has(key));
  const countUpTo = (option: string, name: string): number =>
    migrations.indexOf(findMigration(folder, option, name)) + 1;
  const { baseline = 'none', to } = options;
  const assumedCount = baseline === 'none' ? 0 : countUpTo('--baseline', baseline);
  const isMissing = (migration: Migration): boolean => !applied.has(migration);
  const assumed = migrations.slice(0, assumedCount).filter(isMissing);
  const pending = migrations
    .slice(assumedCount, to === undefined ? undefined : countUpTo('--to', to))
    .filter(isMissing);
  if (assumed.length > 0) await refuseEmptyVolume(connection, baseline);
  // What the volume has already passed does not count.
  for (const { error, later } of folder.strays) if (later.every(isMissing)) throw error;
  const twins = pending.flatMap((migration) => twinsOf(folder, migration, applied, pending));
  for (const { relation, error } of twins) if (relation === 'copy' || relation === 'down') throw error;
  for (const { first, second, message, isOrderOfTool } of folder.inversions) {
    if (isOrderOfTool || first.isAllowed || second.isAllowed || applied.has(second)) continue;
    if ((!pending.includes(first) && !pending.includes(second)) || areIndependent(first, second)) continue;
    const advice = 'Rename the files that no volume has, so that all versions have the same form and length';
    throw refusal(message, `${advice}, and dates begin with the year. ${toRunAnyway(first.name)}`);
  }
  if (!options.allowOutOfOrder) refuseDoubtfulOrder(migrations, applied, unknown, pending);
  return { columns, dirty, assumed, pending, twins, unknown: unknown.map(({ key }) => key) };
}

/** Throws if an option names no migration, so that a typing error is found before any volume is opened. */
export function checkNames(folder: MigrationFolder, options: JournalOptions): void {
  const { to, baseline, allowChanged = [] } = options;
  if (to !== undefined) findMigration(folder, '--to', to);
  if (baseline !== undefined && baseline !== 'none') findMigration(folder, '--baseline', baseline);
  for (const name of allowChanged) findMigration(folder, '--allow-changed', name);
}

/** Returns the journal's columns in lower case. There are none if it does not exist. */
export async function columnsOf(connection: SqlConnection, journal: string): Promise<readonly string[]> {
  const statement = { sql: 'SELECT lower(name) FROM pragma_table_info(?)', args: [journal] };
  return (await queryOne(connection, statement)).map(([name]) => String(name));
}

async function readEntries(
  connection: SqlConnection,
  { format, journal, migrations }: MigrationFolder,
): Promise<{ readonly columns: readonly string[]; readonly entries: readonly JournalEntry[] }> {
  const columns = await columnsOf(connection, journal);
  if (columns.length === 0) return { columns, entries: [] };
  const isForeign = columns.includes(format.foreignColumn ?? '');
  if (isForeign || !format.columns.every((name) => columns.includes(name))) {
    throw refusal(
      `table ${journal} is not a journal of the format ${format.name}: its columns are ${columns.join(', ')}`,
      'Pass the --format of the tool that wrote it. Or name another table with --journal, and pass --baseline.',
    );
  }
  // An index would return the rows in another order than that of their insertion.
  const sql = `SELECT ${columns.map(quoted).join()} FROM ${quoted(journal)} NOT INDEXED`;
  const rows = await queryOne(connection, sql);
  const named = rows.map((row) => Object.fromEntries(columns.map((name, at) => [name, row[at] ?? null])));
  return { columns, entries: format.entriesOf(named, migrations) };
}

/** Returns the migrations that have an entry. Throws if the file of one has changed. */
function appliedOf(
  folder: MigrationFolder,
  entries: readonly JournalEntry[],
  { allowChanged = [] }: JournalOptions,
): ReadonlySet<Migration> {
  const byKey = new Map(folder.migrations.map((migration) => [migration.key, migration]));
  const mayDiffer = allowChanged.map((name) => findMigration(folder, '--allow-changed', name));
  const applied = new Set<Migration>();
  for (const { key, checksum } of entries) {
    const migration = byKey.get(key);
    if (migration === undefined) continue;
    applied.add(migration);
    if (checksum === undefined || migration.file.hasChecksum(checksum) || mayDiffer.includes(migration))
      continue;
    throw refusal(
      `${migration.file.path} has changed since it was applied`,
      `Restore the file, and put the change into a new migration. If the change needs no SQL to run, pass --allow-changed ${migration.name}.`,
    );
  }
  return applied;
}

/** Throws if a pending migration may be an applied one under a new name, or is older than an applied one. */
function refuseDoubtfulOrder(
  migrations: readonly Migration[],
  applied: ReadonlySet<Migration>,
  unknown: readonly JournalEntry[],
  pending: readonly Migration[],
): void {
  const doubt = ({ file, name }: Migration, reason: string): TidemarkError =>
    refusal(
      `${file.path} is not applied, but ${reason}`,
      `To run it now, pass --allow-out-of-order. If the volume already has its changes, pass --baseline ${name}.`,
    );
  for (const migration of pending) {
    const version = versionOf(migration.key);
    const twin = unknown.find(
      ({ key, checksum }) =>
        versionOf(key) === version || (checksum !== undefined && migration.file.hasChecksum(checksum)),
    );
    if (twin !== undefined)
      throw doubt(migration, `it may be the applied migration ${twin.key} under a new name`);
  }
  const [first] = pending;
  if (first === undefined) return;
  const later =
    migrations.slice(migrations.indexOf(first)).find((one) => applied.has(one))?.name ??
    unknown.find(({ key }) => compareNames(key, first.key) > 0)?.key;
  if (later !== undefined) throw doubt(first, `the later migration ${later} is`);
}

const OBJECTS = 'SELECT type, name, tbl_name FROM sqlite_schema';

function objectsOf(rows: Rows): readonly Record<'type' | 'name' | 'table', string>[] {
  return rows.map(([type, name, table]) => ({ type: `${type}`, name: `${name}`, table: `${table}` }));
}

/** Returns a refusal if something else has evidently migrated the volume. */
async function otherHistory(
  connection: SqlConnection,
  { journal, migrations }: MigrationFolder,
): Promise<TidemarkError | null> {
  const [rows = [], [[userVersion] = []] = []] = await queryAll(connection, [OBJECTS, 'PRAGMA user_version']);
  const advice = 'pass --baseline with the last migration that the volume has, or --baseline none.';
  const objects = objectsOf(rows);
  // Two folders may each name a journal of their own. Without a name, the user may have forgotten --journal.
  const marks = isJournalTable(journal) ? objects : [];
  for (const { type, name } of objects) {
    if (type !== 'table' || !isJournalTable(name, marks) || isSameName(name, journal)) continue;
    if (!(await hasRows(connection, name))) continue;
    return refusal(
      `the volume records its migrations in ${name}, and this folder's journal is ${journal}`,
      `Check the folder and --format. To change tools, ${advice}`,
    );
  }
  const numbered = migrations.find(({ name }) => userVersion !== 0n && numberOf(name) === userVersion);
  const tables = objects.filter(({ type }) => type === 'table').map(({ name }) => name);
  const evidence =
    numbered === undefined
      ? await builtTableWithRows(connection, tables, migrations)
      : `its user_version is ${userVersion}, so it may already have ${numbered.name}`;
  if (evidence === null) return null;
  return refusal(`the volume has no journal, but ${evidence}`, `To start the journal, ${advice}`);
}

/** Describes one of the volume's `tables` that has rows, although the migrations would create it. */
async function builtTableWithRows(
  connection: SqlConnection,
  tables: readonly string[],
  migrations: readonly Migration[],
): Promise<string | null> {
  const own = tables.filter((table) => !isInternalName(table) && !isJournalTable(table));
  if (own.length === 0) return null;
  // A new volume needs no SQLite in the command, so it is loaded on demand.
  const built = await (await import('./schema-trial.ts')).builtTables(migrations);
  for (const table of own) {
    const migration = built.get(foldName(table));
    if (migration !== undefined && (await hasRows(connection, table)))
      return `it already has rows in table ${table}, which ${migration.name} creates`;
  }
  return null;
}

async function hasRows(connection: SqlConnection, table: string): Promise<boolean> {
  return (await queryOne(connection, `SELECT 1 FROM ${quoted(table)} LIMIT 1`)).length > 0;
}

/** A pattern may match a tenant that was created after the others were migrated by other means. */
async function refuseEmptyVolume(connection: SqlConnection, baseline: string): Promise<void> {
  const objects = objectsOf(await queryOne(connection, OBJECTS));
  if (objects.some(({ table }) => !isJournalTable(table, objects) && !isInternalName(table))) return;
  throw refusal(
    `the volume has no tables, so it cannot have the changes up to ${baseline}`,
    'Migrate this volume without --baseline.',
  );
}
