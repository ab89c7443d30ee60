/**
 * Turns a migration's file into statements that can run in one transaction, together with the journal's row.
 *
 * A file's own BEGIN and COMMIT are left out. What SQLite ignores or refuses inside a transaction is moved out of
 * it: settings come before it, and a VACUUM before or after it.
 */
import { parse } from 'node:path';
import {
  firstWords,
  foldName,
  pragmaOf,
  schemaStatementOf,
  statementsIn,
  transactionEffect,
} from '../../../compute-node/engine/sql/api.ts';
import { FileError, fileRefusal } from './formats/errors.ts';
import type { Format, Migration } from './formats/format.ts';
import { checkMarkers } from './formats/markers.ts';
import { linesBetween } from './formats/source-file.ts';

export interface MigrationStatement {
  readonly sql: string;
  /** The line on which it begins, counted from 1. */
  readonly line: number;
  /** True if the file has turned foreign keys on before it. */
  readonly expectsForeignKeys?: true;
}

export interface MigrationScript {
  readonly before: readonly MigrationStatement[];
  /** The statements of the transaction. */
  readonly statements: readonly MigrationStatement[];
  readonly after: readonly MigrationStatement[];
  /** Whether the file needs foreign keys on or off while it runs. It is null if the file does not say. */
  readonly foreignKeys: 'on' | 'off' | null;
  /** What the user should know about the way in which the file runs. */
  readonly notices: readonly string[];
}

const SETTINGS_BEFORE =
  /^(?:auto_vacuum|encoding|journal_mode|locking_mode|page_size|synchronous|temp_store|wal_checkpoint)$/;

const scripts = new WeakMap<Migration, MigrationScript>();

/** Throws a FileError if the file cannot run. */
export function scriptOf(format: Format, migration: Migration): MigrationScript {
  return scripts.getOrInsertComputed(migration, () => readScript(format, migration));
}

function readScript(format: Format, migration: Migration): MigrationScript {
  const { file } = migration;
  const before: MigrationStatement[] = [];
  const statements: MigrationStatement[] = [];
  const after: MigrationStatement[] = [];
  const notices: string[] = [];
  const vacuums: { readonly statement: MigrationStatement; readonly at: number }[] = [];
  let [isOn, turnsOff] = [false, false];
  let openedOnLine: number | null = null;
  let beginsWithCommit: boolean | undefined;
  for (const statement of statementsOf(format, migration, notices)) {
    const { sql, line } = statement;
    const effect = transactionEffect(sql);
    const pragma = pragmaOf(sql);
    if (effect === 'rollback') {
      const nextStep = 'Remove the statements that it undoes, or use SAVEPOINT and ROLLBACK TO.';
      throw fileRefusal(file.path, line, 'a migration cannot roll itself back', nextStep);
    }
    if (effect === 'begin' || effect === 'commit') {
      beginsWithCommit ??= effect === 'commit';
      openedOnLine = effect === 'begin' ? line : null;
    } else if (pragma?.name === 'foreign_keys' && pragma.argument !== null) {
      isOn = /^(?:on|yes|true|\+?0*[1-9]\d*)$/.test(pragma.argument);
      turnsOff ||= !isOn;
    } else if (SETTINGS_BEFORE.test(pragma?.name ?? '')) before.push(statement);
    else if (firstWords(sql, 1)[0] === 'VACUUM') vacuums.push({ statement, at: statements.length });
    else statements.push(isOn ? { ...statement, expectsForeignKeys: true } : statement);
  }
  // A file that leaves its tool's transaction with a COMMIT opens another for the tool to end.
  if (openedOnLine !== null && !beginsWithCommit) {
    const nextStep = 'Check that the file is complete, and add the COMMIT.';
    const place = { file: file.path, line: openedOnLine };
    throw new FileError('BAD_REQUEST', place, 'this BEGIN has no COMMIT', nextStep);
  }
  const turnsOn = statements.some(({ expectsForeignKeys }) => expectsForeignKeys);
  // With foreign keys on, the DROP TABLE of a rebuild would delete the rows that refer to the table.
  const foreignKeys = turnsOff || mayRebuild(statements) ? 'off' : turnsOn ? 'on' : null;
  for (const { statement, at } of vacuums) {
    // Moved past other statements, a VACUUM could change the rowids that they have stored.
    const place = at === statements.length ? after : at === 0 ? before : null;
    place?.push(statement);
    const outcome = place === null ? 'is left out' : `runs ${place === after ? 'after' : 'before'} it`;
    notices.push(
      `${file.path}:${statement.line}: VACUUM cannot be atomic with the migration's transaction, so it ${outcome}.`,
    );
  }
  if (format.noTransaction?.test(file.text))
    notices.push(
      `${file.path} asks for no transaction, but runs in one, so that it is either whole or absent.`,
    );
  if (before.length + statements.length + after.length === 0)
    notices.push(`${file.path} is recorded as applied, but it had no statement to run.`);
  return { before, statements, after, foreignKeys, notices };
}

function* statementsOf(
  format: Format,
  migration: Migration,
  notices: string[],
): Generator<MigrationStatement> {
  const { file } = migration;
  if (!/\.sql(?:ite3?)?$/i.test(file.path)) {
    const nextStep = `Pass --to with the migration before it, and run this one yourself. Then pass --baseline ${parse(file.path).name}.`;
    throw fileRefusal(file.path, null, 'this migration is a program, and Tidemark runs only SQL', nextStep);
  }
  const { text } = file;
  let [counted, line] = [0, 1];
  const sections = format.sectionsOf?.(file) ?? [{ at: 0, end: text.length }];
  if (!migration.isAllowed) notices.push(...checkMarkers(format, migration, sections));
  for (const section of sections) {
    for (const { sql, at } of statementsIn(text.slice(section.at, section.end))) {
      line += linesBetween(text, counted, section.at + at);
      counted = section.at + at;
      yield { sql, line };
    }
  }
}

/** Returns true if the statements drop a table and give its name to another, or rename a table and then drop it. */
function mayRebuild(statements: readonly MigrationStatement[]): boolean {
  const dropped = new Set<string>();
  const renamed = new Set<string>();
  for (const { sql } of statements) {
    const statement = schemaStatementOf(sql);
    if (statement?.type !== 'TABLE') continue;
    const { verb, alteration } = statement;
    if (verb === 'CREATE' && firstWords(sql, 2)[1] !== 'TABLE') continue;
    const name = foldName(alteration?.kind === 'rename-table' ? alteration.newName : statement.name);
    if (verb === 'DROP') {
      if (renamed.has(name)) return true;
      dropped.add(name);
    } else if (verb === 'CREATE' || alteration?.kind === 'rename-table') {
      if (dropped.has(name)) return true;
      if (verb === 'ALTER') renamed.add(name);
    }
  }
  return false;
}
