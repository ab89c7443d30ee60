/**
 * Accounts for the entries of a folder that its format does not run.
 *
 * Invariants
 * 1. An entry is passed over in silence only if it is a migration's down file, or holds neither SQL nor a numbered
 *    program. The listing has already left out hidden entries, and those that `--ignore` names.
 * 2. Every other entry is named in a notice. If it has a place among the migrations, it is a stray, which also stops
 *    the command.
 */
import type { TidemarkError } from '../../../src/base/errors.ts';
import { skipBlank } from '../../../compute-node/engine/sql/api.ts';
import { hasDownWord, isDownFileOf } from './formats/down-files.ts';
import { effectsOf, isStatement } from './formats/effects.ts';
import { optionWith, refusal } from './formats/errors.ts';
import type { Format, Migration } from './formats/format.ts';
import { compareNames, isSameVersion, numberOf, wordsOf } from './formats/names.ts';
import type { FullListing } from './listing.ts';

/** An entry that may be meant as a migration, and that does not run. */
export interface Stray {
  readonly error: TidemarkError;
  /** The migrations that would follow it. A volume that has one of them has already gone on without the stray. */
  readonly later: readonly Migration[];
}

export interface Account {
  /** The paths that a notice names. */
  readonly ignored: readonly string[];
  readonly strays: readonly Stray[];
}

type Verdict = 'silent' | 'notice' | 'stray';

const SQL_START =
  /^(?:(?:CREATE|DROP|ALTER)\s+(?:\w+\s+)?(?:TABLE|INDEX|VIEW|TRIGGER)\b|(?:INSERT|REPLACE)\s+(?:OR|INTO)\b|UPDATE\s+(?:OR\s+\w+\s+)?\S+\s+(?:SET|AS)\b|DELETE\s+FROM\b|PRAGMA\s|(?:BEGIN|SAVEPOINT|VACUUM|ANALYZE|REINDEX)(?:\s+\w+){0,2}\s*;|WITH\s[^;]*\bAS\s*\(|SELECT\s[^;]*;)/i;
const DOCUMENT =
  /\.(?:md|mdx|rst|adoc|txt|html|pdf|png|jpe?g|svg|json|toml|ya?ml|csv|tsv|sum|lock|log|map|prisma|snap)$|_test\.go$/i;
const PROGRAM = /\.(?:[cm]?[jt]sx?|py|rb|go|sh|bash|php|pl|ps1|bat|lua|rs|java|kt|cs|exs)$/i;
/** Matches a version even after a slip, as in `_002_users`, `O02_users` and `migration-002`. */
const VERSIONED = /^[\W_]*(?:v|[a-z](?=_?\d\d)|migration|patch|copy of)?[\W_]*(?=\p{Nd})/iu;
/** Flyway undoes V2 with U2. */
const DOWN_FILE = /\.(?:down|undo|rollback)\.|^U\d.*__/i;
const UP_MARKER = /^\s*--\s*(?:migrate:|\+goose\s+|\+migrate\s+)up\b/im;
/** A subfolder with one of these words says that its SQL has another purpose. */
const OTHER_PURPOSE =
  /^(?:archived?|old|legacy|backup|bak|squashed|deprecated|disabled|draft|manual|seed|seeder|fixture|test|testdata|example|sample|template|doc|snapshot|queries|postgres|postgresql|pg|mysql|mariadb|mssql|down|undo|rollback|revert|verify)s?$/;

export function accountFor(listing: FullListing, format: Format, migrations: readonly Migration[]): Account {
  const running = new Set(migrations.map(({ file }) => file));
  const used = listing.paths.filter((path) => running.has(listing.file(path)));
  const usedSubfolders = new Set(used.flatMap((path) => path.split('/').slice(0, -1)));
  const numbers = new Set(migrations.map(({ name }) => numberOf(name)));
  const laterThan = (path: string): readonly Migration[] => {
    const name = versionedPartOf(path);
    // In a subfolder, numbers may begin again.
    if (numberOf(name) === null || (path.includes('/') && !path.startsWith(`${name}/`))) return [];
    return migrations.filter((one) => !isSameVersion(one.name, name) && compareNames(one.name, name) > 0);
  };
  /** The migrations of another database begin their own count, or at least have their own tables. */
  const continuesFolder = (subfolder: string): boolean => {
    const paths = listing.paths.filter((path) => path.startsWith(`${subfolder}/`));
    const own = paths.flatMap((path) => numberOf(versionedPartOf(path)) ?? []);
    if (own.some((number) => number <= 1n)) return !numbers.has(0n) && !numbers.has(1n) && numbers.has(2n);
    if (own.some((number) => numbers.has(number - 1n))) return true;
    const [first] = effectsOf(listing.file(paths.find((path) => /\.sql$/i.test(path)) ?? '').head);
    return (
      first !== undefined &&
      !isStatement(first, 'CREATE', 'TABLE') &&
      migrations.flatMap(({ file }) => effectsOf(file.head)).some(({ table }) => first.names.has(table))
    );
  };

  const verdictOn = (path: string): Verdict => {
    const file = listing.file(path);
    const parts = path.split('/');
    const [folders, base = ''] = [parts.slice(0, -1), parts.at(-1)];
    const name = base.replace(/\.\w+$/, '');
    const isVersioned = parts.some((part) => VERSIONED.test(part));
    const isInMigration = usedSubfolders.has(folders[0] ?? '');
    const isSetAside =
      base.startsWith('.') ||
      folders.some((one) => numberOf(one) === null && wordsOf(one).some((word) => OTHER_PURPOSE.test(word)));
    const isBackup = used.some((one) => path.replace(/^#/, '').startsWith(one) || one === base);
    if (!/\.sql(?![a-z])(?!.*\.(?:md|json)$)/i.test(base) && !beginsWithSql(file.head)) {
      if (!isVersioned || DOCUMENT.test(base)) return 'silent';
      const mayRun = format.name === 'plain' ? PROGRAM.test(base) : /\.up\./i.test(base);
      return mayRun && folders.length === 0 && numberOf(base) !== null ? 'stray' : 'notice';
    }
    if (isInMigration) return hasDownWord(name) ? 'silent' : 'notice';
    if (DOWN_FILE.test(base) && migrations.some((up) => isSameVersion(up.name, name.replace(/^U/i, ''))))
      return 'silent';
    if (migrations.some((up) => isDownFileOf({ name, file }, up))) return 'silent';
    if (isSetAside || isBackup) return 'notice';
    const isMarked = /(?:^|\.)up\.|^migration\./i.test(base) || UP_MARKER.test(file.head);
    if (!isVersioned && !isMarked) return 'notice';
    if (folders[0] !== undefined && !VERSIONED.test(folders[0]) && !continuesFolder(folders[0]))
      return 'notice';
    // Another extension disables a file, unless an editor has added it, or a backup is all that is left in a gap.
    const isGap = laterThan(path).length > 0 && !numbers.has(numberOf(versionedPartOf(path)));
    if (/\.sql(?:~|[._-](?!txt$|rtf$)\w)/i.test(base) && !(isGap && /(?:bak|orig|~)$/.test(base)))
      return 'notice';
    // The tool has passed over this file, and has gone on.
    const isLoose = usedSubfolders.size > 0 && folders.length === 0 && !base.endsWith('migration.sql');
    if ((format.hasIndex || isLoose) && laterThan(path).length > 0) return 'notice';
    return migrations.some((one) => one.file.fingerprint === file.fingerprint) ? 'notice' : 'stray';
  };

  const ignored = [...listing.unreadable];
  const strays: Stray[] = [];
  const addStray = (path: string, reason: string, advice: string): void => {
    const nextStep = `${advice} A volume with later migrations then needs --allow-out-of-order. If it is not a migration, move it away or pass ${optionWith('--ignore', path)}.`;
    strays.push({ error: refusal(`${listing.file(path).path} ${reason}`, nextStep), later: laterThan(path) });
  };
  for (const path of listing.paths) {
    const verdict = running.has(listing.file(path)) ? 'silent' : verdictOn(path);
    if (verdict !== 'silent') ignored.push(path);
    if (verdict !== 'stray') continue;
    const isDown = /[./]down\.sql$/i.test(path);
    const mayUndo = format.name === 'plain' && /^[^/]*\.sql$/i.test(path) && hasDownWord(path);
    const naming = mayUndo ? 'rename it without "down", "undo", "rollback" or "revert"' : format.naming;
    const reason = `looks like a migration, but the format ${format.name} would not run it`;
    if (isDown)
      addStray(path, 'is a down file without its migration', `Find that one, and ${format.naming}.`);
    else addStray(path, mayUndo ? 'may be a migration, or may undo one' : reason, `To run it, ${naming}.`);
  }
  for (const path of usedSubfolders.size > 0 ? listing.subfolders : []) {
    if (!/^\d[^/]*$/.test(path) || usedSubfolders.has(path) || listing.isIgnored(`${path}/migration.sql`))
      continue;
    ignored.push(path);
    // Git leaves an empty subfolder behind, but a snapshot shows that there was a migration.
    if (listing.paths.some((one) => one.startsWith(`${path}/`)))
      addStray(path, 'has no migration.sql', 'Restore that file.');
  }
  return { ignored: ignored.map((path) => listing.file(path).path), strays };
}

function versionedPartOf(path: string): string {
  return (path.split('/').findLast((part) => VERSIONED.test(part)) ?? '').replace(VERSIONED, '');
}

function beginsWithSql(text: string): boolean {
  return SQL_START.test(text.slice(skipBlank(text)));
}
