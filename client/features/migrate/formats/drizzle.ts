/** Drizzle's two layouts: files that `meta/_journal.json` lists, and from version 1 on, a subfolder for each migration. */
import * as v from 'valibot';
import { badRequest } from '../../../../src/base/errors.ts';
import { commentsIn } from './comments.ts';
import {
  type Format,
  type JournalEntry,
  type JournalRow,
  type Listing,
  type Migration,
  migrationsMatching,
  type Section,
} from './format.ts';

const INDEX = 'meta/_journal.json';
const INDEX_CONTENTS = v.object({
  entries: v.array(v.object({ tag: v.string(), when: v.pipe(v.number(), v.safeInteger()) })),
});
const BREAKPOINT = '--> statement-breakpoint';
const IN_SUBFOLDER = /^(\d{14}[^/]*)\/migration\.sql$/;

const COMMON = {
  name: 'drizzle',
  journal: '__drizzle_migrations',
  columns: ['hash', 'created_at'],
  sectionsOf: ({ text }) => splitAtBreakpoints(text),
} as const satisfies Partial<Format>;

export const DRIZZLE_FILES: Format = {
  ...COMMON,
  recognizes: ({ paths }) => paths.includes(INDEX),
  naming: `move its SQL into a file from \`drizzle-kit generate --custom\`, which ${INDEX} then lists`,
  hasIndex: true,
  migrationsIn: (listing) =>
    indexOf(listing)
      .filter(({ tag }) => !listing.isIgnored(`${tag}.sql`))
      .map(({ tag, when }) => ({ name: tag, key: String(when), file: listing.file(`${tag}.sql`) })),
  entriesOf: (rows) => rows.map((row) => entryOf(row, String(row.created_at))),
  create: (table) => [
    `CREATE TABLE ${table} (\n\t\t\tid SERIAL PRIMARY KEY,\n\t\t\thash text NOT NULL,\n\t\t\tcreated_at numeric\n\t\t)`,
  ],
  record: (table, { key, file }) => [
    { sql: `INSERT INTO ${table} (hash, created_at) VALUES (?, ?)`, args: [file.checksum, BigInt(key)] },
  ],
};

export const DRIZZLE_FOLDERS: Format = {
  ...COMMON,
  // Drizzle quotes names with backticks, and Prisma does not. That proves too little, so both then claim the folder.
  recognizes: (listing) =>
    hasMarkOfDrizzle(listing) || hasUnlockedFileWith(listing, /^(?:CREATE|ALTER|DROP) [A-Z ]+`/),
  naming: 'rename it like 20260101120000_name/migration.sql, with 14 digits',
  migrationsIn: (listing) => migrationsMatching(listing, IN_SUBFOLDER),
  entriesOf: (rows, migrations) => rows.map((row) => entryOf(row, nameOf(row, migrations))),
  create: (table) => [
    `CREATE TABLE ${table} (\n\t\t\t\t\tid INTEGER PRIMARY KEY,\n\t\t\t\t\thash text NOT NULL,\n\t\t\t\t\tcreated_at numeric,\n\t\t\t\t\tname text,\n\t\t\t\t\tapplied_at TEXT\n\t\t\t\t)`,
  ],
  record: (table, { name, file }, columns) => {
    const args = [file.checksum, BigInt(timeOf(name))];
    // Drizzle adds the missing columns to a journal of the older layout when it next runs.
    if (columns.length > 0 && !columns.includes('name'))
      return [{ sql: `INSERT INTO ${table} (hash, created_at) VALUES (?, ?)`, args }];
    const sql = `INSERT INTO ${table} (hash, created_at, name, applied_at) VALUES (?, ?, ?, ?)`;
    return [{ sql, args: [...args, name, new Date().toISOString()] }];
  },
};

/** Tells Drizzle's subfolders from Prisma's. Drizzle's migrator needs no snapshots, so they may be missing. */
export function hasMarkOfDrizzle(listing: Listing): boolean {
  return (
    listing.paths.some((path) => /^\d{14}[^/]*\/snapshot\.json$/.test(path)) ||
    hasUnlockedFileWith(listing, new RegExp(BREAKPOINT))
  );
}

/** Returns true if a migration has a match, and the folder lacks Prisma's lock file. */
function hasUnlockedFileWith({ paths, file }: Listing, pattern: RegExp): boolean {
  return (
    !paths.includes('migration_lock.toml') &&
    paths.some((path) => IN_SUBFOLDER.test(path) && pattern.test(file(path).lenientText))
  );
}

/** A breakpoint in a string or a block comment does not count. A statement may follow one on the same line. */
function splitAtBreakpoints(text: string): Section[] {
  const endFrom = (at: number): number => {
    for (const comment of commentsIn(text, at))
      if (comment.text.startsWith('--') && comment.text.includes(BREAKPOINT))
        return text.indexOf(BREAKPOINT, comment.at);
    return text.length;
  };
  const sections: Section[] = [];
  for (let at = 0; at <= text.length;) {
    const end = endFrom(at);
    sections.push({ at, end });
    at = end + BREAKPOINT.length;
  }
  return sections;
}

function entryOf({ hash }: JournalRow, key: string): JournalEntry {
  // Drizzle's migrators for mobile applications record an empty hash.
  return hash ? { key, checksum: String(hash) } : { key };
}

/** A row of the older layout has no name, but a time, of which the subfolder's name keeps the whole seconds. */
function nameOf(row: JournalRow, migrations: readonly Migration[]): string {
  if (typeof row.name === 'string') return row.name;
  const time = Math.floor(Number(row.created_at) / 1_000) * 1_000;
  const candidates = migrations.filter(({ name }) => timeOf(name) === time);
  const found = candidates.find(({ file }) => file.hasChecksum(String(row.hash))) ?? candidates[0];
  return found?.name ?? (new Date(time).toJSON() ?? '').replace(/\D/g, '').slice(0, 14);
}

function timeOf(name: string): number {
  const part = (at: number, length = 2): number => Number(name.slice(at, at + length));
  return Date.UTC(part(0, 4), part(4) - 1, part(6), part(8), part(10), part(12));
}

function indexOf(listing: Listing): v.InferOutput<typeof INDEX_CONTENTS>['entries'] {
  const { path, text } = listing.file(INDEX);
  try {
    return v.parse(INDEX_CONTENTS, JSON.parse(text)).entries;
  } catch (cause) {
    const nextStep = 'Repair the file. A merge in Git may have left conflict markers in it.';
    throw badRequest(`${path} is not Drizzle's list of migrations: ${(cause as Error).message}`, {
      nextStep,
    });
  }
}
