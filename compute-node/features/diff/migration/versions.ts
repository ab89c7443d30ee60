/** Reads how far a database has been migrated: its schema, its `user_version` and the entries of its journals. */
import { createHash } from 'node:crypto';
import { quoted } from '../../../engine/sql/names.ts';
import { isSameSql } from '../definitions.ts';
import type { DiffEvent } from '../diff.ts';
import { textOfRow } from '../rows.ts';
import { type Schema, type SchemaChange, type SchemaOnSide, schemaChanges } from '../schema.ts';
import { queryOne, type Row } from '../side.ts';
import { type Journals, namingColumns } from './journals.ts';
import { findObject } from './plan.ts';
import type { BySide } from './table-plan.ts';

interface JournalEntry {
  readonly journal: string;
  /** The migration's checksum or name. Null means that it has only a number, or that the journal is only presumed. */
  readonly proof: string | null;
  readonly hasChecksum: boolean;
}

export interface MigrationVersion {
  readonly schema: Schema;
  readonly userVersion: number;
  /** The migrations that the journals list, by a text that identifies each. */
  readonly entries: ReadonlyMap<string, JournalEntry>;
  /** A text that changes with any value in a journal. */
  readonly journalRows: string;
}

/** A name or a timestamp, which two authors do not choose by chance as they do the next number. */
const DISTINCTIVE = /[a-z]{3}|[\da-f]{12}/i;

export async function readVersion(
  { side, schema }: SchemaOnSide,
  journals: Journals,
): Promise<MigrationVersion> {
  const entries = new Map<string, JournalEntry>();
  const hash = createHash('sha256');
  for (const table of schema.tables.values()) {
    if (!journals.has(table.name)) continue;
    const columns = table.columns.map(({ name }) => name);
    const naming = namingColumns(table);
    const checksumAt = columns.findIndex((name) => /^(?:checksum|hash)$/i.test(name));
    for (const row of await queryOne(side, `SELECT ${columns.map(quoted)} FROM ${quoted(table.name)}`)) {
      const values = naming.map((name) => row[columns.indexOf(name)] ?? null);
      const checksum = row[checksumAt] ?? null;
      const isNamed = checksum !== null || values.every((value) => DISTINCTIVE.test(String(value)));
      const proof = isNamed && journals.isCertain(table.name) ? textOfRow([checksum, ...values]) : null;
      entries.set(entryOf(table.name, values), {
        journal: table.name,
        proof,
        hasChecksum: Boolean(checksum),
      });
      hash.update(textOfRow(row));
    }
  }
  const [[userVersion] = []] = await queryOne(side, 'PRAGMA user_version');
  return { schema, userVersion: Number(userVersion), entries, journalRows: hash.digest('base64') };
}

function entryOf(journal: string, values: Row): string {
  return `${journal} ${textOfRow(values)}`;
}

/** Leaves out the journal rows of migrations that both sides list. Their ids and times would only conflict. */
export async function* withoutSharedEntries(
  events: AsyncIterable<DiffEvent>,
  { base, source, target }: BySide<MigrationVersion>,
  journals: Journals,
): AsyncGenerator<DiffEvent> {
  for await (const event of events) {
    if (event.kind === 'row' && event.table.shapes[1] !== null && journals.has(event.table.name)) {
      const { name, columns } = event.table;
      const places = namingColumns(event.table.shapes[1]).map((column) => columns.indexOf(column));
      const [removed, added] = [event.change.before, event.change.after].map((row) =>
        row === null
          ? undefined
          : entryOf(
              name,
              places.map((at) => row[at] ?? null),
            ),
      );
      // An ordinary table may have several rows with one name.
      const isRepeated = (entry: string): boolean =>
        !journals.isCertain(name) && base.entries.has(entry) === source.entries.has(entry);
      const isAgreed = (entry: string | undefined): boolean =>
        entry === undefined ||
        (source.entries.has(entry) === target.entries.has(entry) && !isRepeated(entry));
      if (removed !== added && isAgreed(removed) && isAgreed(added)) continue;
    }
    yield event;
  }
}

/** Returns a warning for each table that loses rows to `withoutSharedEntries`, and that may not be a journal. */
export function presumedJournalWarnings(
  { base, source, target }: BySide<MigrationVersion>,
  journals: Journals,
): readonly string[] {
  const tables = [...source.entries].flatMap(([entry, { journal }]) =>
    target.entries.has(entry) && !base.entries.has(entry) && !journals.isCertain(journal) ? [journal] : [],
  );
  return [...new Set(tables)].map(
    (table) =>
      `Table '${table}' looks like a journal, so the merge leaves out the source's rows for entries that both sides have added. Pass --journal ${table} if it is one, and --as-is if it is not.`,
  );
}

/** With `--as-is`, an equal `user_version` does not make a migration shared, although it may stand for one. */
export function equalNumberWarnings({ base, source, target }: BySide<MigrationVersion>): readonly string[] {
  const haveRisen = [source, target].every(({ userVersion }) => userVersion > base.userVersion);
  return haveRisen && source.journalRows === base.journalRows
    ? [
        'Both sides have raised user_version. If they have run the same migration, --as-is may repeat its changes.',
      ]
    : [];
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
    [...from.entries.keys(), ...to.entries.keys()].every(hasEntry) &&
    schemaChanges(from.schema, to.schema).every(hasChange)
  );
}
