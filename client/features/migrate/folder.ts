/** Reads a folder of migrations, and recognizes the tool that wrote it. */
import { badRequest } from '../../../src/base/errors.ts';
import { encodingNamed } from '../../text/text-reader.ts';
import { type Account, accountFor } from './accounting.ts';
import type { FolderOptions } from './api.ts';
import type { FormatName } from './formats/api.ts';
import { DBMATE } from './formats/dbmate.ts';
import { DRIZZLE_FILES, DRIZZLE_FOLDERS } from './formats/drizzle.ts';
import { optionWith } from './formats/errors.ts';
import type { Format, Listing, Migration } from './formats/format.ts';
import { GOLANG_MIGRATE } from './formats/golang-migrate.ts';
import { GOOSE } from './formats/goose.ts';
import { numberOf } from './formats/names.ts';
import { PLAIN } from './formats/plain.ts';
import { PRISMA } from './formats/prisma.ts';
import { list } from './listing.ts';
import { type Inversion, inversionsIn } from './order.ts';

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

export interface MigrationFolder extends Account {
  readonly path: string;
  readonly format: Format;
  /** The name of the journal table. */
  readonly journal: string;
  readonly migrations: readonly Migration[];
  readonly inversions: readonly Inversion[];
}

export async function readFolder(path: string, options: FolderOptions = {}): Promise<MigrationFolder> {
  const encoding = options.encoding === undefined ? null : encodingNamed(options.encoding);
  const listing = await list(path, [options.ignore ?? []].flat(), encoding);
  const broken = listing.unreadable.find((one) => /^(?:v?\d|meta\b)|\.sql$/i.test(one));
  if (broken !== undefined)
    throw badRequest(
      `cannot read ${listing.file(broken).path}: it is a broken link, a special file, or a folder without permission`,
      { nextStep: `Restore it, or pass ${optionWith('--ignore', broken)}.` },
    );
  const format = formatOf(path, listing, options.format);
  const found = format.migrationsIn(listing);
  if (found.length === 0) {
    const [stray] = accountFor(listing, format, found).ignored;
    const what = options.format === undefined ? 'migrations' : `migrations in the format ${format.name}`;
    throw badRequest(
      `${path} has no ${what}${stray === undefined ? '' : `: ${stray} does not have the name and place of one`}`,
      {
        nextStep:
          'Name the folder of Drizzle, Prisma, dbmate, goose or golang-migrate, or one with files such as 001_users.sql.',
      },
    );
  }
  const allowed = [options.allowUnclear ?? []]
    .flat()
    .map((name) => findMigration({ path, migrations: found }, '--allow-unclear', name));
  const migrations = found.map((one) => (allowed.includes(one) ? { ...one, isAllowed: true } : one));
  const byKey = new Map<string, Migration>();
  for (const migration of migrations) {
    const twin = byKey.get(migration.key);
    if (twin !== undefined) {
      throw badRequest(
        `${twin.file.path} and ${migration.file.path} have the same version, ${migration.key}`,
        {
          nextStep:
            'Give the one that has not been applied a later version. If it is a copy, remove it or name it with --ignore.',
        },
      );
    }
    byKey.set(migration.key, migration);
  }
  return {
    path,
    format,
    journal: options.journal ?? format.journal,
    migrations,
    inversions: format.hasIndex ? [] : inversionsIn(format, migrations),
    ...accountFor(listing, format, migrations),
  };
}

/** Returns what the user should know about a folder, whatever the volumes lack. */
export function noticesOf({ format, migrations, ignored, inversions }: MigrationFolder): string[] {
  const notices = ignored.map(
    (path) => `${path} is not a migration of the format ${format.name}, so it does not run.`,
  );
  const names = format.sortsAsText ? migrations.map(({ name }) => name) : [];
  const at = names.findIndex((name, index) => name > (names[index + 1] ?? name));
  if (at >= 0)
    notices.push(
      `${names[at]} runs before ${names[at + 1]}, but ${format.name} itself sorts names as text, and would run it later.`,
    );
  return [...notices, ...inversions.slice(0, 1).map(({ message }) => `${message}.`)];
}

/** Finds the migration that an option names: by its name, its file's name, its key or its number. */
export function findMigration(
  { path, migrations }: Pick<MigrationFolder, 'path' | 'migrations'>,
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
  throw badRequest(
    `${option} ${text} names ${found.length === 0 ? 'no migration' : 'several migrations'} in ${path}`,
    { nextStep: `Give a migration's name or number, such as ${examples}.` },
  );
}

function formatOf(path: string, listing: Listing, name: FormatName | undefined): Format {
  const candidates = FORMATS.filter((format) => format.name === (name ?? format.name));
  const [first] = candidates;
  if (first === undefined)
    throw badRequest(`there is no format '${name}'`, { nextStep: `Use one of ${FORMAT_NAMES.join(', ')}.` });
  const recognized = candidates.filter((format) => format.recognizes(listing));
  const names = [...new Set(recognized.map((format) => format.name))];
  const doubt = `${path} may belong to several tools: ${names.join(', ')}`;
  if (names.length > 1) throw badRequest(doubt, { nextStep: `Choose one, as in --format ${names[0]}.` });
  return recognized[0] ?? (name === undefined ? PLAIN : first);
}
