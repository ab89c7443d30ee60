/** The types of formats that callers of `migrate()` see. */

export type FormatName = 'drizzle' | 'prisma' | 'dbmate' | 'goose' | 'golang-migrate' | 'plain';

/** What became of a migration that its tool began and did not finish. */
export type Resolution = 'applied' | 'rolled-back';
