/** golang-migrate: pairs of up and down files, and a journal whose one row has the newest number. */
import type { SqlStatement } from '../../../../compute-node/sql-client/sql-client.ts';
import { type Format, numberedMigrations } from './format.ts';

const UP_FILE = /^(\d[^/]*)\.up\.+sql(?:ite3?)?$/;
/** The tool records the version to which a step leads. Below the first migration, that is this one. */
const NO_VERSION = '-1';

export const GOLANG_MIGRATE: Format = {
  name: 'golang-migrate',
  journal: 'schema_migrations',
  columns: ['version', 'dirty'],
  recognizes: ({ paths }) => paths.some((path) => UP_FILE.test(path)),
  naming: 'rename it like 001_name.up.sql, at the top of the folder',
  // The tool takes any extension, even that of a backup. Such a file is a stray here.
  migrationsIn: (listing) => numberedMigrations(listing, UP_FILE),
  entriesOf: ([row], migrations) => {
    if (row === undefined) return [];
    if (String(row.version) === NO_VERSION)
      return row.dirty ? [{ key: NO_VERSION, isDirty: true, undoing: migrations[0] }] : [];
    const version = BigInt(String(row.version));
    const earlier = migrations.filter(({ key }) => BigInt(key) < version).map(({ key }) => ({ key }));
    return [...earlier, { key: String(version), isDirty: Boolean(row.dirty) }];
  },
  create: (table) => [
    `CREATE TABLE ${table} (version uint64,dirty bool)`,
    `CREATE UNIQUE INDEX IF NOT EXISTS version_unique ON ${table} (version)`,
  ],
  record: (table, { key }) => setVersion(table, key),
  resolve: (table, key, how, migrations) => {
    if (key === NO_VERSION) return setVersion(table, how === 'applied' ? undefined : migrations[0]?.key);
    const previous = migrations.findLast((one) => BigInt(one.key) < BigInt(key));
    return setVersion(table, how === 'applied' ? key : previous?.key);
  },
};

function setVersion(table: string, version: string | undefined): SqlStatement[] {
  const clear = { sql: `DELETE FROM ${table}` };
  if (version === undefined) return [clear];
  return [clear, { sql: `INSERT INTO ${table} (version, dirty) VALUES (?, 0)`, args: [BigInt(version)] }];
}
