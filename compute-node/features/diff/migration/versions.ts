/** Reads how far a database has been migrated: its schema, its `user_version` and the entries of its journals. */
import { createHash } from 'node:crypto';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { quoted } from '../../../engine/sql/names.ts';
import { isSameSql } from '../definitions.ts';
import { textOfRow } from '../rows.ts';
import { type Schema, type SchemaChange, type SchemaOnSide, schemaChanges } from '../schema.ts';
import { queryOne } from '../side.ts';
import { type Journals, namingColumns } from './journals.ts';
import { findObject } from './plan.ts';
import type { ByBranch, BySide } from './table-plan.ts';

interface JournalEntry {
  readonly journal: string;
  /** The migration's checksum, if the journal has one. */
  readonly checksum: string | null;
}

export interface MigrationVersion {
  readonly schema: Schema;
  readonly journals: Journals;
  readonly userVersion: number;
  /** The migrations that the journals list, by a text that identifies each. */
  readonly entries: ReadonlyMap<string, JournalEntry>;
  /** A text that changes with any value in a journal. */
  readonly journalRows: string;
}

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
      entries.set(`${table.name} ${textOfRow(values)}`, {
        journal: table.name,
        checksum: checksum ? textOfRow([checksum]) : null,
      });
      hash.update(textOfRow(row));
    }
  }
  const [[userVersion] = []] = await queryOne(side, 'PRAGMA user_version');
  return { schema, journals, userVersion: Number(userVersion), entries, journalRows: hash.digest('base64') };
}

/** Throws MERGE_CONFLICT unless the journals of both sides list the same migrations. */
export function requireSameJournals(versions: BySide<MigrationVersion>, names: ByBranch<string>): void {
  const lacking = (['target', 'source'] as const).flatMap((side) =>
    [...versions[side === 'source' ? 'target' : 'source'].entries]
      .filter(([entry]) => !versions[side].entries.has(entry))
      .map(([entry, { journal }]) => ({
        name: names[side],
        journal,
        isNew: !versions.base.entries.has(entry),
      })),
  );
  // Some journals replace their only entry, so the side that lacks the base's entry may be the one that is ahead.
  const behind = lacking.some(({ isNew }) => isNew) ? lacking.filter(({ isNew }) => isNew) : lacking;
  if (behind.length === 0) return;
  const volumes = [...new Set(behind.map(({ name }) => name))];
  const steps = volumes.map((name) =>
    name.includes('@')
      ? `\`tidemark migrate\` on a clone of ${name}, which then takes its place`
      : `\`tidemark migrate FOLDER ${name}\``,
  );
  throw new TidemarkError(
    'MERGE_CONFLICT',
    `a merge carries no migration, and journal '${behind[0]?.journal}' lists one that has not run on '${volumes.join("', and one that has not run on '")}'`,
    { nextStep: `Run ${steps.join(' and ')}. Then merge again, which brings the other changes.` },
  );
}

/** Returns true if both have the same `user_version` and the same journal entries. */
export function hasSameRecords(a: MigrationVersion, b: MigrationVersion): boolean {
  return hasMigrations(a, { from: a, to: { ...b, schema: a.schema } });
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
    if (version.journals.has(object.table)) return true;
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
