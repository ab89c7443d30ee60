/** Names the tables in which migration tools record the migrations that they have applied. */

const JOURNALS_OF_MIGRATE: ReadonlySet<string> = new Set([
  '_tidemark_migrations',
  '__drizzle_migrations',
  '_prisma_migrations',
  // dbmate, golang-migrate and Rails
  'schema_migrations',
  'goose_db_version',
]);

const OTHER_JOURNALS: ReadonlySet<string> = new Set([
  '__diesel_schema_migrations',
  '__efmigrationshistory',
  '_sqlx_migrations',
  'alembic_version',
  'atlas_schema_revisions',
  'd1_migrations',
  'django_migrations',
  'flyway_schema_history',
  'knex_migrations',
  'kysely_migration',
  'sequelizemeta',
]);

/**
 * An empty index with this prefix marks a journal of any other name. As part of the schema, it follows every copy of
 * the volume, and goes when the table does.
 */
export const JOURNAL_MARK_PREFIX = '_tidemark_journal_';

type Objects = readonly { readonly name: string; readonly table: string }[];

/** `objects` are those of the volume's schema. Without them, only the names of the tools count. */
export function isJournalTable(name: string, objects: Objects = []): boolean {
  return OTHER_JOURNALS.has(name.toLowerCase()) || isWrittenByMigrate(name, objects);
}

/** Returns true for the journal of a format that `tidemark migrate` runs, and for one that it has marked. */
export function isWrittenByMigrate(name: string, objects: Objects): boolean {
  const folded = name.toLowerCase();
  return (
    JOURNALS_OF_MIGRATE.has(folded) ||
    objects.some((one) => one.name.startsWith(JOURNAL_MARK_PREFIX) && one.table.toLowerCase() === folded)
  );
}
