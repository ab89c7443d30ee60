/**
 * Runs a mask on a scratch copy of a database, and rewrites the result into a second file. It has its own thread and
 * WebAssembly instance.
 *
 * Invariant: the second file has only what a query of the masked database can return. VACUUM INTO writes it from the
 * live rows, so it has no free pages and no remains of old cells. Unlike VACUUM, that statement keeps every rowid.
 */
import { scaledToMemory } from '../../../src/adapters/process-memory.ts';
import { closing } from '../../../src/base/cleanup.ts';
import { badRequest, isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { SqlFailure } from '../../engine/api.ts';
import { ScratchSpace } from '../../engine/scratch/scratch-space.ts';
import { withStrictNames } from '../../engine/sql/double-quotes.ts';
import { foldName } from '../../engine/sql/names.ts';
import { statementsIn } from '../../engine/sql/script.ts';
import { firstWords } from '../../engine/sql/words.ts';
import type { MemoryShare } from '../../engine/wasm/memory-budget.ts';
import type { MaskResult, MaskSetup } from './messages.ts';
import { authorize, PRAGMA } from '../../engine/worker/handle/policy.ts';
import { StandIns } from '../import/missing-extensions.ts';
import { NewFile } from '../import/new-file.ts';
import { rebuildVectorIndexes } from '../import/vector-indexes.ts';
import { enableSqlean } from '../sqlean/extension.ts';
import { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import { type Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import { enableVectors } from '../vectors/extension.ts';
import { TempFiles } from '../../engine/worker/vfs/temp-files.ts';
import { installVfs, VFS_NAME, type Vfs } from '../../engine/worker/vfs/vfs.ts';
import { scrubDerivedData } from './derived-data.ts';
import { type Finding, findLeftovers, type MaskTrace } from './leftovers.ts';
import { Renames, UNMASKED, withoutStatistics } from './table-pairs.ts';
import { TriggerFlows } from './trigger-flows.ts';
import { enableRegexp } from '../regexp/functions.ts';
import { putStamp, type SqliteVersion } from '../../engine/database-file/sqlite-stamp.ts';
import { sqliteOfState } from '../import/checking-sqlite.ts';

/** A larger journal or sort moves to a scratch file. */
const TEMP_MEMORY_BYTES = 8 * MIB;
/** The search for leftovers takes several passes if the removed values need more memory. */
const REMOVED_VALUES_BYTES = 64 * MIB;
export const SETTINGS = `PRAGMA page_size=${PAGE_SIZE_BYTES}; PRAGMA journal_mode=TRUNCATE; PRAGMA temp_store=FILE; PRAGMA cache_size=-16384`;
const DENY = 1;
const IGNORE = 2;
/** These PRAGMAs have no effect in a mask. A volume ignores them too, or protects its schema against them. */
const IGNORED_PRAGMAS: ReadonlySet<string> = new Set([
  'journal_mode',
  'locking_mode',
  'page_size',
  'writable_schema',
]);
const RAW_PAGES = 'sqlite_dbpage';
const MAX_LISTED_FINDINGS = 20;
const UNCHANGED = 'No volume was created or changed.';

export function maskDatabase(
  setup: MaskSetup,
  share: MemoryShare | null = null,
  removedValuesBytes: number = scaledToMemory(REMOVED_VALUES_BYTES),
): Promise<MaskResult> {
  return withOwnSqlite(setup, share, (lib, vfs) => new Masking(lib, vfs, setup).run(removedValuesBytes));
}

/** Loads the SQLite that has computed the copy for `work`, and turns its TidemarkError into a result. */
export async function withOwnSqlite(
  setup: Pick<MaskSetup, 'original' | 'scratchLimits'>,
  share: MemoryShare | null,
  work: (lib: SqliteLibrary, vfs: Vfs) => MaskResult,
): Promise<MaskResult> {
  const lib = await SqliteLibrary.load(sqliteOfCopy(setup.original), share);
  enableRegexp(lib);
  enableVectors(lib);
  enableSqlean(lib);
  const bugs: unknown[] = [];
  const tempFiles = new TempFiles(lib, new ScratchSpace(setup.scratchLimits, share?.slot), TEMP_MEMORY_BYTES);
  const vfs = installVfs(
    lib,
    (error) => bugs.push(error),
    () => tempFiles.open(),
  );
  try {
    return work(lib, vfs);
  } catch (error) {
    if (bugs.length > 0) throw bugs[0];
    if (!isTidemarkError(error)) throw error;
    return {
      kind: 'refused',
      code: error.code,
      message: error.message,
      nextStep: error.nextStep ?? UNCHANGED,
    };
  }
}

function sqliteOfCopy({ path, key, sizeBytes }: MaskSetup['original']): SqliteVersion {
  using file = closing(new NewFile(path, key, sizeBytes));
  return sqliteOfState(file);
}

/** A rewritten file has a new header. */
function stamp(file: NewFile, version: SqliteVersion): void {
  const first = new Uint8Array(PAGE_SIZE_BYTES);
  if (!file.read(first, 0)) return;
  putStamp(first, version);
  file.write(first, 0);
}

function leftovers(findings: readonly Finding[]): TidemarkError {
  const listed = findings.slice(0, MAX_LISTED_FINDINGS);
  const more = findings.length > listed.length ? `; and ${findings.length - listed.length} more` : '';
  const words = listed.flatMap(({ names }) => names.slice(0, MAX_LISTED_FINDINGS));
  const options = words.map(
    (name) => `--accept ${/^[\w.:]+$/.test(name) ? name : `'${name.replaceAll("'", "'\\''")}'`}`,
  );
  return badRequest(
    `the masked copy may reveal private values: ${listed.map(({ text }) => text).join('; ')}${more}`,
    {
      nextStep: `Mask those too, at the end of the mask. Or accept what is not private (over HTTP, in the list "accept"): ${options.join(' ')}. ${UNCHANGED}`,
    },
  );
}

function copy(from: NewFile, to: NewFile): void {
  const buffer = new Uint8Array(MIB);
  for (let offset = 0; offset < from.sizeBytes; offset += buffer.length) {
    const chunk = buffer.subarray(0, from.sizeBytes - offset);
    from.read(chunk, offset);
    to.write(chunk, offset);
  }
}

class Masking {
  readonly #lib: SqliteLibrary;
  readonly #vfs: Vfs;
  readonly #setup: MaskSetup;
  /** The reason why the authorizer has refused the current statement. */
  #denial: string | null = null;

  constructor(lib: SqliteLibrary, vfs: Vfs, setup: MaskSetup) {
    this.#lib = lib;
    this.#vfs = vfs;
    this.#setup = setup;
  }

  run(removedValuesBytes: number): MaskResult {
    const { original, masked, accepted } = this.#setup;
    using file = closing(new NewFile(original.path, original.key, original.sizeBytes));
    using target = closing(new NewFile(masked.path, masked.key));
    // The target keeps the unmasked state until the rewrite empties it, which saves the space of a third file.
    copy(file, target);
    const trace = this.#connected(file, (db) => this.#runMask(db));
    // The second connection has none of the mask's settings and temporary objects.
    const warnings = this.#connected(file, (db) => {
      const warnings = rebuildVectorIndexes(db);
      scrubDerivedData(db);
      db.functions.retrying(() => {
        this.#vfs.expectPlain(target);
        db.execute(`ATTACH 'file:unmasked' AS ${UNMASKED}`);
      });
      const found = withoutStatistics(db, () => findLeftovers(db, trace, accepted, removedValuesBytes));
      if (found.length > 0) throw leftovers(found);
      return warnings;
    });
    // The search has rolled back a change of the schema, after which SQLite 3.55 can fail to open a VACUUM's target.
    this.#connected(file, (db) => this.#rewrite(db, target));
    stamp(target, this.#lib.version);
    return { kind: 'masked', pages: target.sizeBytes / PAGE_SIZE_BYTES, warnings };
  }

  #connected<T>(file: NewFile, work: (db: PlainDatabase) => T): T {
    this.#vfs.expectPlain(file);
    const db = PlainDatabase.open(this.#lib, 'original', VFS_NAME);
    try {
      db.functions.retrying(() => db.execute(SETTINGS));
      return work(db);
    } catch (error) {
      throw this.#explained(error, 'the masked copy cannot be written', UNCHANGED);
    } finally {
      db.close();
    }
  }

  #runMask(db: PlainDatabase): MaskTrace {
    const lib = this.#lib;
    const { sql, foreignKeys } = this.#setup;
    db.execute(`PRAGMA foreign_keys=${foreignKeys}`);
    const renames = new Renames();
    const flows = new TriggerFlows();
    let isMaskRunning = false;
    const authorizer = lib.callback(
      'i(pipppp)',
      (_: Pointer, action: number, first: Pointer, second: Pointer, _schema: Pointer, trigger: Pointer) => {
        const names = [lib.string(first), lib.string(second)] as const;
        flows.note(action, ...names, lib.string(trigger));
        return isMaskRunning ? this.#authorize(action, ...names) : 0;
      },
    );
    lib.c.sqlite3_set_authorizer(db.pointer, authorizer, 0);
    flows.compileAll(db);
    isMaskRunning = true;
    for (const statement of statementsIn(sql)) {
      const [verb] = firstWords(statement.sql, 1);
      // The rewrite takes the place of a VACUUM, which would renumber rowids.
      if (verb === 'VACUUM') continue;
      const run = (): void =>
        flows.during(db, statement.sql, () => {
          // A misspelled column must not become text, which could leave rows unmasked.
          const strict = withStrictNames(statement.sql);
          if (strict !== null) db.prepare(strict).finalize();
          db.execute(statement.sql);
        });
      try {
        if (verb === 'ALTER') renames.during(db, run);
        else run();
        if (verb === 'CREATE') flows.addNewTriggers(db);
      } catch (error) {
        const line = sql.slice(0, statement.at).split(/\r\n?|\n/).length;
        throw this.#explained(error, `the mask failed at line ${line}`, `Correct the mask. ${UNCHANGED}`);
      }
    }
    if (lib.c.sqlite3_get_autocommit(db.pointer) !== 0) return { renames, flows };
    throw badRequest('the mask leaves a transaction open', { nextStep: `End it with COMMIT. ${UNCHANGED}` });
  }

  /** Allows what the role `schema` may do on a volume. */
  #authorize(action: number, first: string | null, second: string | null): number {
    if (action === PRAGMA && second !== null && IGNORED_PRAGMAS.has(foldName(first ?? ''))) return IGNORE;
    const verdict = authorize(action, first, second, { isVacuuming: false, role: 'schema' });
    if (verdict.kind === 'denied') this.#denial = verdict.reason;
    else if ([first, second].some((name) => foldName(name ?? '') === RAW_PAGES))
      this.#denial = `${RAW_PAGES} is not available in a mask`;
    else return 0;
    return DENY;
  }

  #rewrite(db: PlainDatabase, target: NewFile): void {
    const standIns = new StandIns(this.#lib, db);
    standIns.during(() => {
      target.truncate(0);
      this.#vfs.expectPlain(target);
      db.execute("VACUUM INTO 'file:masked'");
    });
    if (standIns.calls === 0) return;
    throw new TidemarkError('UNSUPPORTED', 'the masked copy needs a function that Tidemark does not have', {
      nextStep: `Make the mask drop the objects that use it. ${UNCHANGED}`,
    });
  }

  #explained(error: unknown, what: string, nextStep: string): unknown {
    if (!(error instanceof SqlFailure)) return error;
    if (this.#vfs.plainFailure !== null) return this.#vfs.plainFailure;
    if (error.error.code === 'SQLITE_NOMEM') return this.#lib.outOfMemory();
    return badRequest(`${what}: ${this.#denial ?? error.message}`, { nextStep });
  }
}
