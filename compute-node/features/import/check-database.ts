/**
 * Checks and converts a database file before an import. It runs SQLite's quick check, verifies what another SQLite
 * has computed, finds missing functions and modules, and converts other page sizes, reserved bytes and encodings. It
 * has its own worker and WebAssembly instance, and modifies neither the volume nor the file.
 */
import { closing } from '../../../src/base/cleanup.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { SqlFailure } from '../../engine/api.ts';
import type { Patches } from './patches.ts';
import { quoted } from '../../engine/sql/names.ts';
import type { MemoryShare } from '../../engine/wasm/memory-budget.ts';
import type { CheckResult, CheckSetup } from './messages.ts';
import { enableSqlean } from '../sqlean/extension.ts';
import { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import { isOutOfMemory } from '../../engine/worker/sqlite/sql-errors.ts';
import { SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import { enableVectors } from '../vectors/extension.ts';
import type { PlainFile } from '../../engine/worker/vfs/plain-file.ts';
import { installVfs, VFS_NAME, type Vfs } from '../../engine/worker/vfs/vfs.ts';
import { brokenKeys, foreignFunction, refuseBrokenKeys, refuseSqleanNames } from './application-habits.ts';
import { rebuildTextIndexes, recomputeStoredColumns, reportStoredColumns } from './computed-values.ts';
import { checkIntegrity } from './integrity-check.ts';
import {
  missingModules,
  missingTokenizers,
  omitVirtualTables,
  reportMissingExtensions,
  StandIns,
} from './missing-extensions.ts';
import { NewFile } from './new-file.ts';
import type { PatchedFile } from './patched-file.ts';
import { RebuildBudget, rebuildComputedIndexes } from './rebuild-indexes.ts';
import { openRecovered } from './recovered-file.ts';
import { damaged, RECOVER, FileRefused, tooLarge } from './refused.ts';
import { relabelAsUtf8, type Utf16, Utf16Rebuild } from './utf16-database.ts';
import { rebuildVectorIndexes } from './vector-indexes.ts';
import { enableRegexp } from '../regexp/functions.ts';
import { firstSqliteFor, needsPreviousSqlite } from './checking-sqlite.ts';
import { NEWEST_SQLITE, PREVIOUS_SQLITE } from '../../engine/wasm/sqlite-builds.ts';
import type { SqliteVersion } from '../../engine/database-file/sqlite-stamp.ts';

/** VACUUM INTO takes the page size from the PRAGMA and the reserved bytes from the target's name. */
const CONVERT = `PRAGMA page_size=${PAGE_SIZE_BYTES}; VACUUM INTO 'file:converted?reserve=0'`;
const NO_PATCHES: Patches = { byOffset: new Map() };
/** SQLite parses the schema when it opens a database, and this error names the entry that failed. */
const UNREAD_ENTRY = /^malformed database schema \((.*)\) - (.*(?:syntax error|unrecognized|unknown).*)$/s;

const NEEDS_ITS_OWN = 'the conversion requires custom functions or collations that are not available';

export type DatabaseChecker = (setup: CheckSetup) => Promise<CheckResult>;

/** Ends a check that the previous build of SQLite must repeat. */
class NeedsPreviousSqlite extends Error {}

export function checkDatabase(setup: CheckSetup, share: MemoryShare | null = null): Promise<CheckResult> {
  return newChecker(share)(setup);
}

/** Returns a function that can check many files. It keeps the instances of SQLite that it has needed. */
export function newChecker(share: MemoryShare | null = null): DatabaseChecker {
  const loaded = new Map<SqliteVersion, ReturnType<typeof loadChecker>>();
  const checkerOf = (version: SqliteVersion): ReturnType<typeof loadChecker> =>
    loaded.getOrInsertComputed(version, () => loadChecker(version, share));
  return async (setup) => {
    try {
      return (await checkerOf(firstSqliteFor(setup)))(setup);
    } catch (error) {
      if (!(error instanceof NeedsPreviousSqlite)) throw error;
      return (await checkerOf(PREVIOUS_SQLITE))(setup);
    }
  };
}

/** Loads one build of SQLite. */
export async function loadChecker(
  version = NEWEST_SQLITE,
  share: MemoryShare | null = null,
): Promise<(setup: CheckSetup) => CheckResult> {
  const lib = await SqliteLibrary.load(version, share);
  enableRegexp(lib);
  enableVectors(lib);
  enableSqlean(lib);
  const bugs: unknown[] = [];
  const vfs = installVfs(lib, (error) => bugs.push(error));
  return (setup) => {
    try {
      return new Check(lib, vfs, setup).run();
    } catch (error) {
      if (bugs.length > 0) throw bugs[0];
      if (error instanceof FileRefused) return error.refusal;
      if (isOutOfMemory(error)) {
        const { code, message, nextStep = '' } = lib.outOfMemory();
        return { kind: 'refused', code, why: `could not be checked: ${message}`, nextStep };
      }
      throw error;
    }
  };
}

class Check {
  readonly #lib: SqliteLibrary;
  readonly #vfs: Vfs;
  readonly #setup: CheckSetup;
  /** A restore returns what the volume had, so its check repairs nothing and asks nothing. */
  readonly #isRestore: boolean;

  constructor(lib: SqliteLibrary, vfs: Vfs, setup: CheckSetup) {
    this.#lib = lib;
    this.#vfs = vfs;
    this.#setup = setup;
    this.#isRestore = setup.isThorough === true || setup.isRestore === true;
  }

  run(): CheckResult {
    const { filePath, convertTo } = this.#setup;
    using file = closing(this.#settled(filePath));
    const utf16 = relabelAsUtf8(file);
    using rebuilt = utf16 && convertTo && closing(new NewFile(convertTo.path, convertTo.key));
    const reported = rebuilt === null || utf16 === null ? [] : this.#rebuild(file, utf16, rebuilt);
    using db = closing(this.#open(rebuilt ?? file));
    if (!this.#isRestore && rebuilt === null && needsPreviousSqlite(this.#lib, db, file))
      throw new NeedsPreviousSqlite();
    this.#refuseUnread(db);
    if (!this.#isRestore && this.#setup.usesSqlean !== true) refuseSqleanNames(db);
    const notes = [
      ...reported,
      ...this.#leaveOutModules(db),
      ...this.#rebuildVectors(db),
      ...reportMissingExtensions(db),
      ...this.#rebuildComputed(db),
    ];
    const wrongResults = this.#isRestore ? [...refusingDamage(() => reportStoredColumns(db))] : [];
    const unsearched = missingTokenizers(db);
    for (const { table, because } of unsearched)
      notes.push(`table ${table} can be read, but not searched or written to: ${because}`);
    const standIns = new StandIns(this.#lib, db);
    const except = new Set(unsearched.map(({ table }) => table));
    const rowWarnings = this.#refuseDamaged(db, standIns, except, wrongResults);
    notes.push(...rowWarnings, ...wrongResults);
    notes.push(...this.#checkForeignKeys(db, standIns));
    const isConverted = convertTo !== null && rebuilt === null;
    const pages = isConverted
      ? this.#convert(db, standIns, convertTo)
      : Number(db.query('PRAGMA page_count')[0]?.[0]);
    const patches = convertTo === null ? { byOffset: file.byOffset } : NO_PATCHES;
    return {
      kind: 'fits',
      sqlite: this.#lib.version,
      pages,
      patches,
      notes: [...new Set(notes)],
      rowWarnings,
      wrongResults,
    };
  }

  #settled(path: string): PatchedFile {
    try {
      return openRecovered(this.#lib, this.#vfs, path, this.#setup.scratch);
    } catch (error) {
      if (!isAboutFile(error)) throw error;
      throw new FileRefused('CORRUPT', `cannot be opened by SQLite: ${error.message}`, RECOVER);
    }
  }

  #open(file: PlainFile): PlainDatabase {
    this.#vfs.expectPlain(file);
    return PlainDatabase.open(this.#lib, 'imported', VFS_NAME);
  }

  #rebuild(file: PatchedFile, utf16: Utf16, target: NewFile): readonly string[] {
    using db = closing(this.#open(target));
    // The rebuild computes stored columns again, and their functions may only share a name with SQLean's.
    db.functions.withdraw();
    // The source's schema cannot be parsed yet, which writable_schema tolerates.
    db.execute(`PRAGMA page_size=${PAGE_SIZE_BYTES}; PRAGMA writable_schema=ON`);
    this.#vfs.expectPlain(file);
    db.execute("ATTACH 'file:old' AS old");
    const standIns = new StandIns(this.#lib, db);
    standIns.isOrdered = false;
    let notes: readonly string[] = [];
    const reason = resultOrError(() => {
      notes = new Utf16Rebuild(this.#lib, db, standIns, utf16).run(this.#setup.isPartial);
      return 'ok';
    });
    if (target.failure !== null) throw target.failure;
    if (reason === 'ok' && standIns.calls === 0) return notes;
    throw new FileRefused(
      'UNSUPPORTED',
      `is encoded as UTF-16 and cannot be converted to UTF-8: ${reason === 'ok' ? NEEDS_ITS_OWN : reason}`,
      'Dump it with the program that created it, and load the dump into a new UTF-8 database.',
    );
  }

  #refuseUnread(db: PlainDatabase): void {
    try {
      db.functions.retrying(() => db.query('SELECT count(*) FROM sqlite_schema'));
    } catch (error) {
      if (!isAboutFile(error)) throw error;
      const [, name, why] = UNREAD_ENTRY.exec(error.message) ?? [];
      if (name === undefined) throw damaged(error.message);
      const { libVersion } = this.#lib.sqlite3.version;
      throw new FileRefused(
        'UNSUPPORTED',
        `has '${name}' in its schema, which SQLite ${libVersion} cannot parse: ${why}`,
        'Drop it from a copy, using the program that created the file, and import the copy.',
      );
    }
  }

  #rebuildVectors(db: PlainDatabase): readonly string[] {
    try {
      return rebuildVectorIndexes(db);
    } catch (error) {
      if (!isAboutFile(error)) throw error;
      throw new FileRefused(
        'CORRUPT',
        `has a vector index that cannot be rebuilt: ${error.message}`,
        RECOVER,
      );
    }
  }

  /** An UPDATE of a stored column needs sound indexes, and a full-text index may cover that column. */
  #rebuildComputed(db: PlainDatabase): readonly string[] {
    if (this.#isRestore) return [];
    const budget = new RebuildBudget(db, this.#setup.maxRebuiltBytes);
    return refusingDamage(() => [
      ...rebuildComputedIndexes(db, budget),
      ...recomputeStoredColumns(this.#lib, db),
      ...rebuildTextIndexes(db, budget, this.#setup.textIndexes),
    ]);
  }

  #checkForeignKeys(db: PlainDatabase, standIns: StandIns): readonly string[] {
    const isDecided = this.#isRestore || this.#setup.foreignKeys !== undefined;
    const notes = refusingDamage(() => brokenKeys(db, standIns));
    if (!isDecided) refuseBrokenKeys(notes);
    return notes;
  }

  #leaveOutModules(db: PlainDatabase): readonly string[] {
    const absent = missingModules(db);
    if (absent.length === 0) return [];
    if (this.#setup.isPartial) return omitVirtualTables(db, absent);
    const list = absent.map(({ table, because }) => `${table} (${because})`).join(', ');
    throw new FileRefused(
      'UNSUPPORTED',
      `has unsupported virtual tables: ${list}`,
      'Import it with --partial to skip them, or convert them in a copy first; FTS5 and R-trees are supported.',
    );
  }

  /**
   * Refuses a damaged file and returns warnings about rows. Adds to `wrongResults`. Skips `except`, whose checks need missing parts.
   */
  #refuseDamaged(
    db: PlainDatabase,
    standIns: StandIns,
    except: ReadonlySet<string>,
    wrongResults: string[],
  ): readonly string[] {
    const tables =
      except.size === 0 ? [null] : db.query("SELECT name FROM sqlite_schema WHERE type = 'table'").flat();
    const warnings: string[] = [];
    for (const table of tables) {
      if (except.has(String(table))) continue;
      const verify = (): string =>
        standIns.during(() => {
          // A stub cannot verify an index, which is ordered by the real collation or function.
          const check = this.#setup.isThorough && !standIns.isAnyNeeded ? 'integrity_check' : 'quick_check';
          const report = checkIntegrity(db, check, table === null ? null : quoted(String(table)));
          warnings.push(...report.warnings);
          wrongResults.push(...(report.staleIndexes ?? []));
          return report.damage ?? 'ok';
        });
      const failures = this.#lib.removable?.failures;
      let reason = resultOrError(verify);
      if (this.#lib.removable?.failures !== failures && db.functions.withdraw()) {
        const refusal = foreignFunction(reason);
        if (!this.#isRestore) throw refusal;
        wrongResults.push(`the schema ${refusal.message}: drop the indexes and columns that call it`);
        reason = resultOrError(verify);
      }
      if (reason !== 'ok') throw damaged(reason);
    }
    return warnings;
  }

  /** Writes the converted copy and returns its page count. */
  #convert(db: PlainDatabase, standIns: StandIns, to: NonNullable<CheckSetup['convertTo']>): number {
    standIns.calls = 0;
    using target = closing(new NewFile(to.path, to.key));
    const reason = resultOrError(() =>
      standIns.during(() => {
        target.truncate(0);
        this.#vfs.expectPlain(target);
        db.execute(CONVERT);
        return 'ok';
      }),
    );
    if (target.failure !== null) throw target.failure;
    if (reason !== 'ok' || standIns.calls > 0) {
      throw new FileRefused(
        'UNSUPPORTED',
        `cannot be converted to ${PAGE_SIZE_BYTES}-byte pages: ${reason === 'ok' ? NEEDS_ITS_OWN : reason}`,
        `Convert a copy with the program that created it: PRAGMA journal_mode=DELETE; PRAGMA page_size=${PAGE_SIZE_BYTES}; VACUUM.`,
      );
    }
    return target.sizeBytes / PAGE_SIZE_BYTES;
  }
}

function refusingDamage<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (!isAboutFile(error)) throw error;
    throw error.error.code === 'SQLITE_FULL' ? tooLarge('indexes or stored columns') : damaged(error.message);
  }
}

/** Returns true for a SQLite error that the file caused. Running out of memory is not one. */
function isAboutFile(error: unknown): error is SqlFailure {
  return error instanceof SqlFailure && !isOutOfMemory(error);
}

/** Returns the result of `request`, or SQLite's error message if the file makes it fail. */
function resultOrError(request: () => string): string {
  try {
    return request();
  } catch (error) {
    if (isAboutFile(error)) return error.message;
    throw error;
  }
}
