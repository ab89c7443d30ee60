/**
 * What the cores of one thread register with their instance of SQLite. A callback is never freed, so each exists once,
 * and leads to the core that is running.
 */
import { ChangeCounts, PlanMasks, QuotedStringsSwitch } from '../sqlite/private-structs.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';
import type { TempFile } from '../vfs/plain-file.ts';
import { installVfs, type Vfs } from '../vfs/vfs.ts';
import { StatementBudget } from '../sqlite/statement-budget.ts';

export interface CoreCallbacks {
  onAuthorize(
    handle: number,
    action: number,
    first: Pointer,
    second: Pointer,
    schema: Pointer,
    through: Pointer,
  ): number;
  onProgress(handle: number): number;
  onBug(error: unknown): void;
  openTemp(): TempFile;
}

const instances = new WeakMap<SqliteLibrary, LibraryBindings>();

export class LibraryBindings {
  /** A core sets this before it calls into SQLite. */
  current: CoreCallbacks;
  readonly vfs: Vfs;
  readonly authorizerCallback: Pointer;
  readonly progressCallback: Pointer;
  readonly changeCounts: ChangeCounts;
  readonly planMasks: PlanMasks;
  readonly quotedStrings: QuotedStringsSwitch;
  readonly statementBudget: StatementBudget;

  private constructor(lib: SqliteLibrary, first: CoreCallbacks) {
    this.current = first;
    this.vfs = installVfs(
      lib,
      (error) => this.current.onBug(error),
      () => this.current.openTemp(),
      () => this.current,
    );
    this.authorizerCallback = lib.callback(
      'i(pipppp)',
      (id: number, action: number, a: Pointer, b: Pointer, schema: Pointer, through: Pointer) =>
        this.current.onAuthorize(id, action, a, b, schema, through),
    );
    this.progressCallback = lib.callback('i(p)', (id: number) => this.current.onProgress(id));
    this.changeCounts = new ChangeCounts(lib);
    this.planMasks = new PlanMasks(lib);
    this.quotedStrings = new QuotedStringsSwitch(lib);
    this.statementBudget = new StatementBudget(lib);
  }

  static of(lib: SqliteLibrary, core: CoreCallbacks): LibraryBindings {
    return instances.getOrInsertComputed(lib, () => new LibraryBindings(lib, core));
  }
}
