/** Defines what Tidemark must know of a migration tool: how it lays out its folder, and how it keeps its journal. */
import type { SqlStatement } from '../../../../compute-node/sql-client/sql-client.ts';
import type { SqlValue } from '../../../../compute-node/engine/api.ts';
import { isBlank } from '../../../../compute-node/engine/sql/api.ts';
import type { FormatName, Resolution } from './api.ts';
import { FileError } from './errors.ts';
import { compare, compareNames, numberOf } from './names.ts';
import type { SourceFile } from './source-file.ts';

/** The files of a folder and of its subfolders, as paths relative to it with `/` between their parts. */
export interface Listing {
  readonly paths: readonly string[];
  file(path: string): SourceFile;
  /** Returns true if `--ignore` has left the path out. */
  isIgnored(path: string): boolean;
}

/** A part of a file's text that holds statements to run. A statement ends with its section at the latest. */
export interface Section {
  readonly at: number;
  readonly end: number;
}

export interface Migration {
  /** The name that users see: the file's name without its extension, or the name of its subfolder. */
  readonly name: string;
  /** What identifies the migration in the journal. */
  readonly key: string;
  readonly file: SourceFile;
  /** True if `--allow-unclear` names it. */
  readonly isAllowed?: boolean;
}

/** A journal's record of one migration. */
export interface JournalEntry {
  readonly key: string;
  readonly checksum?: string;
  /** True if the tool began the migration and did not record its end. */
  readonly isDirty?: boolean;
  /** If the unfinished step was a down step, the migration that it was undoing. */
  readonly undoing?: Migration | undefined;
}

export type JournalRow = Readonly<Record<string, SqlValue>>;

/** In all functions, `table` is the journal's quoted name. */
export interface Format {
  readonly name: FormatName;
  /** The journal's default name, and the columns that it must have. */
  readonly journal: string;
  readonly columns: readonly string[];
  /** A column that shows a table of that name to be another tool's journal. */
  readonly foreignColumn?: string;
  /** Returns true if the folder has a mark of this tool. */
  recognizes(listing: Listing): boolean;
  /** Returns the migrations in the order in which they run. */
  migrationsIn(listing: Listing): readonly Migration[];
  /** Says how a file becomes a migration. It completes "To run it, …". */
  readonly naming: string;
  /** True if a list gives the order, so that the names do not. */
  readonly hasIndex?: true;
  /** True if the tool itself would run 10 before 9. */
  readonly sortsAsText?: true;
  /** The lines that begin the up part and the down part, if a file can have both. */
  readonly markers?: readonly [string, string];
  /** Returns what a migration runs. Without this function, that is the whole file. */
  sectionsOf?(file: SourceFile): readonly Section[];
  /** Matches the text of a file that asks to run outside a transaction. */
  readonly noTransaction?: RegExp;
  /** Reads the journal's rows, which are in the order of their insertion. */
  entriesOf(rows: readonly JournalRow[], migrations: readonly Migration[]): readonly JournalEntry[];
  create(table: string): readonly string[];
  /** Records a migration. `columns` are those that the journal had before the transaction. */
  record(
    table: string,
    migration: Migration,
    columns: readonly string[],
    startedAtMs: number,
  ): readonly SqlStatement[];
  /** Settles a dirty entry. */
  resolve?(
    table: string,
    key: string,
    how: Resolution,
    migrations: readonly Migration[],
  ): readonly SqlStatement[];
}

/** Returns the migrations whose paths match. The pattern's first group is the name. */
export function migrationsMatching(
  listing: Listing,
  pattern: RegExp,
  keyOf: (name: string) => string = (name) => name,
): Migration[] {
  return listing.paths
    .flatMap((path) => {
      const name = pattern.exec(path)?.[1];
      return name === undefined ? [] : [{ name, key: keyOf(name), file: listing.file(path) }];
    })
    .sort((a, b) => compareNames(a.name, b.name));
}

/** Returns the migrations of a tool that knows them by their numbers alone. */
export function numberedMigrations(listing: Listing, pattern: RegExp): Migration[] {
  return migrationsMatching(listing, pattern, (name) => String(numberOf(name))).sort((a, b) =>
    compare(BigInt(a.key), BigInt(b.key)),
  );
}

/** Returns true if a SQL file at the top of the folder has a match. */
export function hasFileWith({ paths, file }: Listing, pattern: RegExp): boolean {
  return paths.some((path) => /^\d[^/]*\.sql$/i.test(path) && pattern.test(file(path).text));
}

/** Returns the parts of a file that run. The first group of `markers` is "up", "down", or a word that only ends a part. */
export function upSections({ path, text }: SourceFile, up: RegExp, markers: RegExp, line: string): Section[] {
  if (!up.test(text) || !isBlank(text.slice(0, text.search(up)))) {
    const reason = `the file does not begin with the line "${line}"`;
    const place = { file: path, line: null };
    throw new FileError('BAD_REQUEST', place, reason, 'Put that line before its statements.');
  }
  const sections: Section[] = [];
  let [at, isUp] = [0, false];
  for (const { 0: marker, 1: word = '', index } of text.matchAll(markers)) {
    if (isUp) sections.push({ at, end: index });
    [at, isUp] = [index + marker.length, isUp ? !/^down$/i.test(word) : /^up$/i.test(word)];
  }
  return isUp ? [...sections, { at, end: text.length }] : sections;
}
