/** Writes migrations as a folder in the format of one of six tools, as those tools and their users write files. */
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { SeededRandom } from '../support/seeded-random.ts';
import type { MigrationFile } from './migration.ts';

/** Maps paths in the folder to texts. */
export type Files = Readonly<Record<string, string>>;

/** One migration of a folder. */
export interface FolderEntry {
  readonly files: Files;
  /** What `journalSql` should return for it. */
  readonly key: string;
}

interface Layout {
  /** Lists the applied migrations in order. golang-migrate keeps only the last. */
  readonly journalSql: string;
  /** `statements` have their semicolons. */
  entry(random: SeededRandom, version: string, statements: readonly string[]): FolderEntry;
  /** Returns the files that belong to no migration. */
  others?(entries: readonly FolderEntry[]): Files;
}

/** A down section that ran would leave this table. */
const DOWN = 'CREATE TABLE went_down (id);\n';
const PLAIN_MARKERS = [
  ['-- Up', '-- Down'],
  ['-- Up Migration', '-- Down Migration'],
  ['-- +migrate Up', '-- +migrate Down'],
] as const;
const COMMENTS = [
  "-- Don't reorder these; see the ticket",
  '-- RedefineTables',
  '/*\n  Warnings:\n\n  - You are about to drop the column `name`; all its data will be lost.\n\n*/',
  '-- COMMIT;',
  '/* BEGIN; PRAGMA foreign_keys = ON; */',
  '-- Größe ändern',
];

const LAYOUTS = {
  drizzle: {
    journalSql: 'SELECT created_at FROM __drizzle_migrations ORDER BY rowid',
    entry: (random, version, statements) => ({
      files: {
        [`${version}_brave_fig.sql`]: statements.join(`${random.pick(['', '\n'])}--> statement-breakpoint\n`),
      },
      key: String(1_700_000_000_000 + Number(version.slice(-4))),
    }),
    others: (entries) => ({
      'meta/_journal.json': JSON.stringify({
        ...{ version: '7', dialect: 'sqlite' },
        entries: entries.map(({ files, key }, idx) => {
          const tag = Object.keys(files)[0]!.replace('.sql', '');
          return { idx, version: '6', when: Number(key), tag, breakpoints: true };
        }),
      }),
    }),
  },
  prisma: {
    journalSql: 'SELECT migration_name FROM _prisma_migrations WHERE finished_at IS NOT NULL ORDER BY rowid',
    entry: (_random, version, statements) => ({
      files: { [`${version}_change/migration.sql`]: `${statements.join('\n\n')}\n` },
      key: `${version}_change`,
    }),
    others: () => ({ 'migration_lock.toml': 'provider = "sqlite"\n' }),
  },
  dbmate: {
    journalSql: 'SELECT version FROM schema_migrations ORDER BY rowid',
    entry: (_random, version, statements) => {
      const up = `-- migrate:up${needsNoTransaction(statements) ? ' transaction:false' : ''}`;
      const text = [up, ...statements, '', '-- migrate:down', DOWN].join('\n');
      return { files: { [`${version}_change.sql`]: text }, key: version };
    },
  },
  goose: {
    journalSql: 'SELECT version_id FROM goose_db_version WHERE version_id > 0 AND is_applied ORDER BY id',
    entry: (random, version, statements) => {
      const wrapped = statements.map((sql) =>
        sql.includes('CREATE TRIGGER') || random.chance(0.2)
          ? `-- +goose StatementBegin\n${sql}\n-- +goose StatementEnd`
          : sql,
      );
      const lines = [
        ...(needsNoTransaction(statements) ? ['-- +goose NO TRANSACTION'] : []),
        ...['-- +goose Up', ...wrapped, ''],
        ...(random.chance(0.8) ? ['-- +goose Down', DOWN] : []),
      ];
      return { files: { [`${version}_change.sql`]: lines.join('\n') }, key: String(Number(version)) };
    },
  },
  'golang-migrate': {
    journalSql: 'SELECT version FROM schema_migrations WHERE NOT dirty',
    entry: (_random, version, statements) => ({
      files: { [`${version}_change.up.sql`]: statements.join('\n'), [`${version}_change.down.sql`]: DOWN },
      key: String(Number(version)),
    }),
  },
  plain: {
    journalSql: 'SELECT name FROM _tidemark_migrations ORDER BY rowid',
    entry: (random, version, statements) => {
      const name = `${version}${random.pick(['_change', '-change', ''])}`;
      const text = statements.join('\n');
      const [up, down] = random.pick(PLAIN_MARKERS);
      const texts = [text, `${text}\n`, text.replace(/;$/, ''), `${up}\n${text}\n\n${down}\n${DOWN}`];
      return { files: { [`${name}.sql`]: random.pick(texts) }, key: name };
    },
    others: () => ({ 'README.md': 'Run these in order.\n' }),
  },
} satisfies Record<string, Layout>;

export type FolderFormat = keyof typeof LAYOUTS;

/** A folder in a random format, to which migrations are added one after another. */
export class Folder {
  readonly format: FolderFormat;
  readonly entries: FolderEntry[] = [];
  readonly #random: SeededRandom;
  readonly #layout: Layout;
  readonly #numbering: 'padded' | 'unpadded' | 'time';
  /** As text, 9 would sort after the later numbers. */
  readonly #firstNumber: number;
  readonly #isFromWindows: boolean;

  constructor(random: SeededRandom) {
    this.#random = random;
    this.format = random.pick(Object.keys(LAYOUTS) as FolderFormat[]);
    this.#layout = LAYOUTS[this.format];
    const numbering = random.pick(['padded', 'unpadded', 'time'] as const);
    this.#numbering = this.format === 'drizzle' ? 'padded' : this.format === 'prisma' ? 'time' : numbering;
    this.#firstNumber = random.pick([1, 9]);
    this.#isFromWindows = random.chance(0.3);
  }

  get journalSql(): string {
    return this.#layout.journalSql;
  }

  /** What `journalSql` should return once all migrations are applied. */
  get journalKeys(): string[] {
    return this.entries.map(({ key }) => key).slice(this.format === 'golang-migrate' ? -1 : 0);
  }

  get files(): Files {
    return Object.assign({}, ...this.entries.map(({ files }) => files), this.#layout.others?.(this.entries));
  }

  /** Adds one migration with these statements, which have no semicolons. */
  add(statements: readonly string[]): void {
    const random = this.#random;
    const commented = statements.map(
      (sql) => `${random.chance(0.2) ? `${random.pick(COMMENTS)}\n` : ''}${sql};`,
    );
    const { files, key } = this.#layout.entry(random, this.#nextVersion(), commented);
    const saved = (text: string): string =>
      this.#isFromWindows ? `${random.pick(['', '\ufeff'])}${text.replaceAll('\n', '\r\n')}` : text;
    const texts = Object.entries(files).map(([path, text]) => [path, saved(text)]);
    this.entries.push({ files: Object.fromEntries(texts), key });
  }

  async writeTo(directory: string): Promise<void> {
    for (const [path, text] of Object.entries(this.files)) {
      await mkdir(dirname(join(directory, path)), { recursive: true });
      await writeFile(join(directory, path), text);
    }
  }

  /** Returns the files as text for a report. */
  describe(): string {
    return Object.entries(this.files)
      .map(([path, text]) => `-- File ${path}\n${text}\n`)
      .join('');
  }

  #nextVersion(): string {
    const number = String(this.#firstNumber + this.entries.length);
    if (this.#numbering === 'unpadded') return number;
    return `${this.#numbering === 'time' ? '2026030112' : ''}${number.padStart(4, '0')}`;
  }
}

/** Returns the statements with the lines that people put around them: their own transaction, and PRAGMAs. */
export function framed(random: SeededRandom, { statements, foreignKeys }: MigrationFile): string[] {
  if (statements[0] === 'VACUUM') return [...statements];
  const begin = random.pick(['BEGIN', 'BEGIN TRANSACTION', 'begin immediate']);
  const commit = random.pick(['COMMIT', 'commit transaction', 'END']);
  const body = random.chance(0.4) ? [begin, ...statements, commit] : [...statements];
  const [off, on] = random.pick([
    ['PRAGMA foreign_keys=OFF', 'PRAGMA foreign_keys=ON'],
    ['pragma foreign_keys = 0', 'pragma foreign_keys = 1'],
    ['PRAGMA foreign_keys = false', 'PRAGMA foreign_keys = true'],
  ] as const);
  if (foreignKeys === 'on') return [on, ...body];
  if (foreignKeys === 'any') return random.chance(0.15) ? [on, ...body] : body;
  return random.pick([
    [off, ...body, on],
    [off, ...body, 'PRAGMA foreign_key_check', on],
    ['PRAGMA defer_foreign_keys=ON', off, ...body, on, 'PRAGMA defer_foreign_keys=OFF'],
    [off, ...body],
  ]);
}

/** The tools wrap a file in a transaction, in which these statements fail or do nothing. */
function needsNoTransaction(statements: readonly string[]): boolean {
  return statements.some((sql) => /^(?:VACUUM|BEGIN|PRAGMA foreign_keys)/im.test(sql));
}
