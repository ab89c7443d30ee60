/**
 * Applies one migration.
 *
 * Invariants
 * 1. The migration and its journal row commit together.
 * 2. The journal is read again under the writer lock, so of several commands only one applies the migration.
 * 3. Foreign keys are off unless the file or the user turns them on, and a new violation prevents the commit. So does
 *    a key that loses its parent table, unless a later file repairs it.
 */
import type { SqlStatement } from '../../../compute-node/sql-client/sql-client.ts';
import { changesExistingRows, quoted } from '../../../compute-node/engine/sql/api.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { isJournalTable, JOURNAL_MARK_PREFIX } from '../../../src/base/journal-tables.ts';
import { MIGRATION_RETRIES } from '../../../src/base/retry-codes.ts';
import type { ApplyOptions, JournalOptions } from './api.ts';
import {
  FailedStatement,
  forSmallResults,
  queryAll,
  runAll,
  type SqlConnection,
} from '../../remote/connection.ts';
import { type DanglingKey, danglingText, lastingKeys, watchDanglingKeys } from './dangling-keys.ts';
import { FileError } from './formats/errors.ts';
import type { MigrationFolder } from './folder.ts';
import { ForeignKeyCheck, type Violations } from './foreign-keys.ts';
import { mayCascade } from './inherited-rows.ts';
import type { Migration } from './formats/format.ts';
import { type JournalState, readJournal } from './journal.ts';
import { type MigrationScript, type MigrationStatement, scriptOf } from './script.ts';
import { linesBetween } from './formats/source-file.ts';
import { tryBothOrders, watchRows } from './trials.ts';
import { upEffectsOf } from './twins.ts';

export interface ApplyHooks {
  /** Runs under the writer lock, before anything is changed. */
  readonly onLocked?: () => Promise<void>;
  /** Runs when only the commit is left, whose outcome may then remain unknown. */
  readonly onCommit?: () => void;
  readonly onNotice: (text: string) => void;
}

/** These limit one request. */
const MAX_BATCH_STATEMENTS = 500;
const MAX_BATCH_CHARS = 1_000_000;

/** With the setting `concurrent_transactions`, BEGIN IMMEDIATE would not take the writer lock. */
const BEGIN = 'BEGIN EXCLUSIVE';

/**
 * Returns false if the migration was no longer the next one. The connection must be new, and the caller must close
 * it afterwards, which rolls back what was not committed.
 */
export async function applyMigration(
  connection: SqlConnection,
  folder: MigrationFolder,
  migration: Migration,
  options: ApplyOptions,
  hooks: ApplyHooks,
): Promise<boolean> {
  const script = scriptOf(folder.format, migration);
  const file = migration.file.path;
  const isEnforced = (script.foreignKeys ?? options.foreignKeys) === 'on';
  await runStatements(connection, migration, script.before);
  const [[[volumeEnforces] = []] = []] = await queryAll(forSmallResults(connection), [
    'PRAGMA foreign_keys',
    `PRAGMA foreign_keys = ${isEnforced ? 'ON' : 'OFF'}`,
    BEGIN,
  ]);
  const startedAtMs = Date.now();
  const state = await readJournal(connection, folder, options);
  if (state.pending[0] !== migration || needsRecords(state)) return false;
  await hooks.onLocked?.();

  const twins = state.twins.filter((twin) => twin.migration === migration);
  for (const { other, error } of twins.filter(({ relation }) => relation === 'order')) {
    const later = state.pending.slice(1, state.pending.indexOf(other) + 1).flatMap(upEffectsOf);
    await tryBothOrders(connection, [upEffectsOf(migration), later], error);
    hooks.onNotice(`${file} has the same version as ${other.name}, and runs first.`);
  }
  const repeat = twins.find(({ relation }) => relation === 'repeat');
  const hasChangedRows = await watchRows(connection, repeat ? upEffectsOf(migration) : []);
  const isChecked = !isEnforced && volumeEnforces === 1n && options.foreignKeys !== 'off';
  const check = new ForeignKeyCheck(connection, isChecked ? script.statements : []);
  await check.begin();
  const newDanglingKeys = await watchDanglingKeys(connection, script.statements);
  await runAll(connection, creation(folder, state));
  for (const part of partsOf(script)) {
    await check.watch(part, (statements) => runStatements(connection, migration, statements));
    const { added, mismatched } = await check.compare();
    if (added[0] !== undefined) throw violationError(file, added[0], script.foreignKeys === 'off');
    for (const table of mismatched)
      hooks.onNotice(
        `${file}: a foreign key of table ${table} refers to no unique index, so writes to it will fail.`,
      );
  }
  const dangling = await newDanglingKeys();
  if (volumeEnforces === 1n && options.foreignKeys !== 'off') {
    const later = folder.migrations.slice(folder.migrations.indexOf(migration) + 1);
    const [lasting] = await lastingKeys(connection, dangling, later);
    if (lasting !== undefined) throw danglingError(file, lasting);
  }
  for (const key of dangling) hooks.onNotice(`${file}: ${danglingText(key)}.`);
  if (repeat && (await hasChangedRows())) throw repeat.error;
  if (repeat) hooks.onNotice(`${file} repeats ${repeat.other.name}, and changes no existing row.`);

  hooks.onCommit?.();
  const record = folder.format.record(quoted(folder.journal), migration, state.columns, startedAtMs);
  await commit(connection, record).catch((error: unknown) => {
    throw inFile(error, file, null);
  });
  return true;
}

export function needsRecords({ dirty, assumed }: JournalState): boolean {
  return dirty !== null || assumed.length > 0;
}

/** Writes to the journal what `resolve` and `baseline` have declared. Returns the migrations of the latter. */
export async function recordDeclared(
  connection: SqlConnection,
  folder: MigrationFolder,
  options: JournalOptions,
): Promise<readonly Migration[]> {
  await runAll(connection, [BEGIN]);
  const state = await readJournal(connection, folder, options);
  const { format, migrations } = folder;
  const table = quoted(folder.journal);
  const { dirty, assumed, columns } = state;
  await commit(connection, [
    ...creation(folder, state),
    ...(dirty && options.resolve
      ? (format.resolve?.(table, dirty.key, options.resolve, migrations) ?? [])
      : []),
    ...assumed.flatMap((migration) => format.record(table, migration, columns, Date.now())),
  ]);
  return assumed;
}

/** Runs statements of a file. An error names the line. */
export async function runStatements(
  connection: SqlConnection,
  migration: Migration,
  statements: readonly MigrationStatement[],
): Promise<void> {
  for (let at = 0; at < statements.length;) {
    const batch: MigrationStatement[] = [];
    let chars = 0;
    for (const statement of statements.slice(at, at + MAX_BATCH_STATEMENTS)) {
      chars += statement.sql.length;
      if (batch.length > 0 && chars > MAX_BATCH_CHARS) break;
      batch.push(statement);
    }
    await runAll(connection, batch).catch((error: unknown) => {
      throw error instanceof FailedStatement
        ? inFile(error, migration.file.path, lineOf(error, batch))
        : error;
    });
    at += batch.length;
  }
}

/**
 * Splits the statements where foreign keys must be checked. That is at the end, and after deletes and updates that
 * expect cascades, because a later row with the same key would inherit the children and hide that none ran.
 */
function partsOf({ statements }: MigrationScript): readonly (readonly MigrationStatement[])[] {
  const mayOrphan = (one?: MigrationStatement): boolean =>
    mayCascade(one) && changesExistingRows(one?.sql ?? '');
  const parts: MigrationStatement[][] = [];
  for (const [at, statement] of statements.entries()) {
    if (at === 0 || (mayOrphan(statements[at - 1]) && !mayOrphan(statement))) parts.push([]);
    parts.at(-1)?.push(statement);
  }
  return parts;
}

/** Returns the statements that create the journal, and that mark it as one unless its name says so. */
function creation({ format, journal }: MigrationFolder, { columns }: JournalState): readonly string[] {
  const [table, index] = [quoted(journal), quoted(JOURNAL_MARK_PREFIX + journal)];
  const mark = `CREATE INDEX IF NOT EXISTS ${index} ON ${table} (${format.columns[0]}) WHERE 0`;
  return [...(columns.length > 0 ? [] : format.create(table)), ...(isJournalTable(journal) ? [] : [mark])];
}

async function commit(connection: SqlConnection, last: readonly (SqlStatement | string)[]): Promise<void> {
  if (connection.isAutocommit) throw new TidemarkError('TRANSACTION_LOST', 'the transaction was rolled back');
  await runAll(forSmallResults(connection), [...last, 'COMMIT']);
}

function lineOf({ step, offset }: FailedStatement, batch: readonly MigrationStatement[]): number | null {
  const statement = batch[step];
  if (statement === undefined) return null;
  const head = Buffer.from(statement.sql).toString('utf8', 0, Math.max(0, offset ?? 0));
  return statement.line + linesBetween(head, 0, head.length);
}

function inFile(error: unknown, file: string, line: number | null): unknown {
  if (!(error instanceof FailedStatement) || MIGRATION_RETRIES.has(error.code)) return error;
  const nextStep = error.nextStep ?? 'Remove the cause, and run the command again.';
  return new FileError(error.code, { file, line }, error.message, nextStep, error);
}

function danglingError(file: string, key: DanglingKey): FileError {
  return new FileError(
    'MIGRATION_REFUSED',
    { file, line: null },
    `after the migration, ${danglingText(key)}`,
    `A key follows a renamed table, so a rebuild must create the new table first, and rename that. Otherwise create ${key.parent} or rebuild ${key.child}, in this file or a later one. To keep the key as it is, pass --foreign-keys off.`,
  );
}

function violationError(file: string, { child, parent, rows }: Violations, needsKeysOff: boolean): FileError {
  const cascade = needsKeysOff
    ? 'move the statements that need it to a file of their own, which begins with PRAGMA foreign_keys = ON'
    : 'pass --foreign-keys on, or begin the file with PRAGMA foreign_keys = ON';
  return new FileError(
    'MIGRATION_REFUSED',
    { file, line: null },
    `the migration leaves ${rows} ${rows === 1 ? 'row' : 'rows'} of table ${child} without the row of ${parent} that a foreign key requires`,
    `Let it update or delete those rows. If it relies on a cascade, ${cascade}. To keep such rows, pass --foreign-keys off.`,
  );
}
