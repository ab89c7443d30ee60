/** Prisma Migrate: a subfolder for each migration, and a journal row that is written before the migration runs. */
import { randomUUID } from 'node:crypto';
import { hasMarkOfDrizzle } from './drizzle.ts';
import { type Format, migrationsMatching } from './format.ts';

export const PRISMA: Format = {
  name: 'prisma',
  journal: '_prisma_migrations',
  columns: ['checksum', 'finished_at', 'migration_name', 'rolled_back_at'],
  recognizes: (listing) =>
    listing.paths.includes('migration_lock.toml') ||
    (listing.paths.some((path) => /^[^/]+\/migration\.sql$/.test(path)) && !hasMarkOfDrizzle(listing)),
  sortsAsText: true,
  naming: 'rename it like 20260101120000_name/migration.sql',
  migrationsIn: (listing) => migrationsMatching(listing, /^([^/]+)\/migration\.sql$/),
  entriesOf: (rows) =>
    rows
      .filter((row) => row.rolled_back_at === null)
      .map((row) => ({
        key: String(row.migration_name),
        checksum: String(row.checksum),
        isDirty: row.finished_at === null,
      })),
  create: (table) => [
    `CREATE TABLE ${table} (
    "id"                    TEXT PRIMARY KEY NOT NULL,
    "checksum"              TEXT NOT NULL,
    "finished_at"           DATETIME,
    "migration_name"        TEXT NOT NULL,
    "logs"                  TEXT,
    "rolled_back_at"        DATETIME,
    "started_at"            DATETIME NOT NULL DEFAULT current_timestamp,
    "applied_steps_count"   INTEGER UNSIGNED NOT NULL DEFAULT 0
)`,
  ],
  record: (table, { name, file }, _columns, startedAtMs) => [
    {
      sql: `INSERT INTO ${table} (id, checksum, migration_name, started_at, finished_at, applied_steps_count) VALUES (?, ?, ?, ?, ?, 1)`,
      args: [randomUUID(), file.checksum, name, timeText(startedAtMs), timeText(Date.now())],
    },
  ],
  resolve: (table, key, how) => [
    {
      sql: `UPDATE ${table} SET ${how === 'applied' ? 'finished_at' : 'rolled_back_at'} = ? WHERE migration_name = ? AND finished_at IS NULL AND rolled_back_at IS NULL`,
      args: [timeText(Date.now()), key],
    },
  ],
};

/** Prisma writes times this way through its libSQL adapter. */
function timeText(ms: number): string {
  return new Date(ms).toISOString().replace('Z', '+00:00');
}
