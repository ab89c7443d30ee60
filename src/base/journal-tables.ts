/** Names the tables in which migration tools record the migrations that they have applied. */

const JOURNAL_TABLES: ReadonlySet<string> = new Set([
  '_tidemark_migrations',
  '__drizzle_migrations',
  '_prisma_migrations',
  // dbmate, golang-migrate and Rails
  'schema_migrations',
  'goose_db_version',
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

/** `objects` are those of the volume's schema. Without them, only the names of the tools count. */
export function isJournalTable(
  name: string,
  objects: readonly { readonly name: string; readonly table: string }[] = [],
): boolean {
  const folded = name.toLowerCase();
  return (
    JOURNAL_TABLES.has(folded) ||
    objects.some((one) => one.name.startsWith(JOURNAL_MARK_PREFIX) && one.table.toLowerCase() === folded)
  );
}
