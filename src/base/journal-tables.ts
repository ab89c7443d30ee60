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

export function isJournalTable(name: string): boolean {
  return JOURNAL_TABLES.has(name.toLowerCase());
}
