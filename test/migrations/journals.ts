/** The tables in which Drizzle and Prisma record the migrations that they have applied. */
import type { SeededRandom } from '../support/seeded-random.ts';
import type { Tool } from './schema.ts';

export interface Journal {
  readonly table: string;
  readonly create: string;
  entry(random: SeededRandom): string;
}

export const JOURNALS: Readonly<Record<Tool, Journal | null>> = {
  drizzle: {
    table: '__drizzle_migrations',
    // SERIAL means nothing to SQLite, so every row's key is NULL.
    create:
      'CREATE TABLE IF NOT EXISTS "__drizzle_migrations" (id SERIAL PRIMARY KEY, hash text NOT NULL, created_at numeric)',
    entry: (random) =>
      `INSERT INTO "__drizzle_migrations" ("hash", "created_at") VALUES ('${random.id(16)}', ${random.below(2 ** 40)})`,
  },
  prisma: {
    table: '_prisma_migrations',
    create:
      'CREATE TABLE IF NOT EXISTS "_prisma_migrations" ("id" TEXT PRIMARY KEY NOT NULL, "checksum" TEXT NOT NULL, "finished_at" DATETIME)',
    entry: (random) =>
      `INSERT INTO "_prisma_migrations" VALUES ('${random.id(12)}', '${random.id(16)}', ${random.below(2 ** 40)})`,
  },
  none: null,
};
