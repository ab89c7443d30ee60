/** Reads a folder of migrations, and recognizes the tool that wrote it. */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { fileError } from '../../src/adapters/file-errors.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { FolderOptions } from './api.ts';
import type { FormatName } from './formats/api.ts';
import { DBMATE } from './formats/dbmate.ts';
import { DRIZZLE_FILES, DRIZZLE_FOLDERS } from './formats/drizzle.ts';
import { type Format, type Listing, type Migration, numberOf } from './formats/format.ts';
import { GOLANG_MIGRATE } from './formats/golang-migrate.ts';
import { GOOSE } from './formats/goose.ts';
import { PLAIN } from './formats/plain.ts';
import { PRISMA } from './formats/prisma.ts';
import { SourceFile } from './formats/source-file.ts';

const FORMATS: readonly Format[] = [
  DRIZZLE_FOLDERS,
  DRIZZLE_FILES,
  PRISMA,
  DBMATE,
  GOOSE,
  GOLANG_MIGRATE,
  PLAIN,
];
export const FORMAT_NAMES: readonly FormatName[] = [...new Set(FORMATS.map(({ name }) => name))];

export interface MigrationFolder {
  readonly path: string;
  readonly format: Format;
  /** The name of the journal table. */
  readonly journal: string;
  readonly migrations: readonly Migration[];
  /** The SQL files that are neither migrations nor their down files. */
  readonly ignored: readonly string[];
}

export async function readFolder(path: string, options: FolderOptions = {}): Promise<MigrationFolder> {
  const listing = await list(path);
  const format = formatOf(path, listing, options.format);
  const migrations = format.migrationsIn(listing);
  if (migrations.length === 0) {
    const what = options.format === undefined ? 'migrations' : `migrations in the format ${format.name}`;
    throw bad(
      `${path} has no ${what}`,
      'Name the folder of Drizzle, Prisma, dbmate, goose or golang-migrate, or one with files such as 001_users.sql.',
    );
  }
  const byKey = new Map<string, Migration>();
  for (const migration of migrations) {
    const twin = byKey.get(migration.key);
    if (twin !== undefined) {
      throw bad(
        `${twin.file.path} and ${migration.file.path} have the same version, ${migration.key}`,
        'Give the one that has not been applied a later version.',
      );
    }
    byKey.set(migration.key, migration);
  }
  const used = new Set(migrations.map(({ file }) => file.path));
  const ignored = listing.paths
    .filter((one) => /\.sql$/i.test(one) && !/(?:^|[-_./])(?:down|undo|rollback)\.sql$/i.test(one))
    .map((one) => join(path, one))
    .filter((one) => !used.has(one));
  return { path, format, journal: options.journal ?? format.journal, migrations, ignored };
}

/** Finds the migration that an option names: by its name, its file's name, its key or its number. */
export function findMigration(
  { path, migrations }: MigrationFolder,
  option: string,
  text: string,
): Migration {
  const named = migrations.filter(({ name, key }) =>
    [name, `${name}.sql`, `${name}.up.sql`, key].includes(text),
  );
  const found =
    named.length > 0 || !/^\d+$/.test(text)
      ? named
      : migrations.filter(({ name }) => numberOf(name) === BigInt(text));
  if (found.length === 1) return found[0] as Migration;
  const examples = (found.length > 0 ? found : migrations.slice(-3)).map(({ name }) => name).join(', ');
  throw bad(
    `${option} ${text} names ${found.length === 0 ? 'no migration' : 'several migrations'} in ${path}`,
    `Give a migration's name or number, such as ${examples}.`,
  );
}

function formatOf(path: string, listing: Listing, name: FormatName | undefined): Format {
  const candidates = FORMATS.filter((format) => format.name === (name ?? format.name));
  const [first] = candidates;
  if (first === undefined)
    throw bad(`there is no format '${name}'`, `Use one of ${FORMAT_NAMES.join(', ')}.`);
  const recognized = candidates.filter((format) => format.recognizes(listing));
  const names = [...new Set(recognized.map((format) => format.name))];
  if (names.length > 1) {
    throw bad(
      `${path} has files of several tools: ${names.join(', ')}`,
      `Choose one, as in --format ${names[0]}.`,
    );
  }
  return recognized[0] ?? (name === undefined ? PLAIN : first);
}

async function list(folder: string): Promise<Listing> {
  const paths: string[] = [];
  const visit = async (prefix: string): Promise<void> => {
    for (const name of (await readdir(join(folder, prefix))).sort()) {
      // Editors and macOS leave hidden files, such as ._001_users.sql.
      if (name.startsWith('.')) continue;
      if (!(await stat(join(folder, prefix, name))).isDirectory()) paths.push(`${prefix}${name}`);
      else if (prefix === '') await visit(`${name}/`);
    }
  };
  try {
    await visit('');
  } catch (error) {
    const { code, path } = error as NodeJS.ErrnoException;
    if (path === join(folder, '') && (code === 'ENOENT' || code === 'ENOTDIR')) {
      const problem = code === 'ENOENT' ? 'does not exist' : 'is not a folder';
      throw bad(
        `${folder} ${problem}`,
        'Name the folder that has the migrations first, and then the volumes.',
      );
    }
    throw fileError(`cannot read ${path ?? folder}`, path ?? folder, error, 'name another folder');
  }
  const files = new Map<string, SourceFile>();
  const file = (path: string): SourceFile => {
    if (!files.has(path)) files.set(path, new SourceFile(join(folder, path)));
    return files.get(path) as SourceFile;
  };
  return { paths, file };
}

function bad(message: string, nextStep: string): TidemarkError {
  return new TidemarkError('BAD_REQUEST', message, { nextStep });
}
