/** Reads how far a database has been migrated: its schema, its `user_version` and the entries of its journals. */
import { createHash } from 'node:crypto';
import { isSameName, quoted } from '../../engine/sql/names.ts';
import { isSameSql } from '../definitions.ts';
import type { DiffEvent } from '../diff.ts';
import { textOfRow } from '../rows.ts';
import { type Schema, type SchemaChange, type SchemaOnSide, schemaChanges } from '../schema.ts';
import { queryOne, type Row } from '../side.ts';
import { type Journals, namingColumns } from './journals.ts';
import { findObject } from './plan.ts';

export interface MigrationVersion {
  readonly schema: Schema;
  readonly userVersion: number;
  /** Maps a text for each migration that a journal lists to its checksum or its name. Null means it has only a number. */
  readonly entries: ReadonlyMap<string, string | null>;
  /** A text that changes with any value in a journal. */
  readonly journalRows: string;
}

/** A name or a timestamp, which two authors do not choose by chance as they do the next number. */
const DISTINCTIVE = /[a-z]{3}|[\da-f]{12}/i;

export async function readVersion(
  { side, schema }: SchemaOnSide,
  journals: Journals,
): Promise<MigrationVersion> {
  const entries = new Map<string, string | null>();
  const hash = createHash('sha256');
  for (const table of schema.tables.values()) {
    if (!journals.has(table.name)) continue;
    const columns = table.columns.map(({ name }) => name);
    const naming = namingColumns(table);
    const checksumAt = columns.findIndex((name) => isSameName(name, 'checksum'));
    for (const row of await queryOne(side, `SELECT ${columns.map(quoted)} FROM ${quoted(table.name)}`)) {
      const values = naming.map((name) => row[columns.indexOf(name)] ?? null);
      const checksum = row[checksumAt] ?? null;
      const isNamed = checksum !== null || values.every((value) => DISTINCTIVE.test(String(value)));
      const proof = isNamed && journals.isCertain(table.name) ? textOfRow([checksum, ...values]) : null;
      entries.set(entryOf(table.name, values), proof);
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
  { source, target }: Record<'source' | 'target', MigrationVersion>,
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
      const isAgreed = (entry: string | undefined): boolean =>
        entry === undefined || source.entries.has(entry) === target.entries.has(entry);
      if (removed !== added && isAgreed(removed) && isAgreed(added)) continue;
    }
    yield event;
  }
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
