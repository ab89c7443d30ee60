/**
 * Counts the rows of other tables that a DROP TABLE deletes or changes through foreign keys, and reports them when the
 * transaction commits. A table rebuild that has lost its `PRAGMA foreign_keys = OFF` loses rows in this way, without an error.
 */
import type { Lsn } from '../../../../src/log/lsn.ts';
import { isInternalName, isSameName } from '../../sql/names.ts';
import { isName } from '../../sql/syntax.ts';
import { tokensOf } from '../../sql/tokens.ts';
import { firstWords } from '../../sql/words.ts';
import type { DropCascade } from '../../worker-messages.ts';
import { PreupdateHook } from './preupdate-hook.ts';
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';

const DONE = 101;

interface Drop {
  readonly table: string;
  readonly before: Lsn;
  /** The number of changes for each table, including the dropped one. */
  readonly counts: Map<string, number>;
}

interface Connection {
  readonly database: Pointer;
  readonly seenLsn: Lsn;
}

export class DropCascades {
  readonly #lib: SqliteLibrary;
  readonly #connection: Connection;
  /** The drops of the open transaction. */
  #drops: Drop[] = [];

  constructor(lib: SqliteLibrary, connection: Connection) {
    this.#lib = lib;
    this.#connection = connection;
  }

  /** Calls `step`, which runs the schema change `sql`, and returns SQLite's code. */
  step(sql: string, step: () => number): number {
    if (firstWords(sql, 2).join(' ') !== 'DROP TABLE') return step();
    let drop: Drop | null = null;
    const stop = PreupdateHook.of(this.#lib).listen(this.#connection.database, (_operation, _schema, at) => {
      // The statement may commit within its step, so the drop is listed with its first row.
      if (drop === null) {
        drop = {
          table: tokensOf(sql).findLast(isName)?.text ?? '',
          before: this.#connection.seenLsn,
          counts: new Map(),
        };
        this.#drops.push(drop);
      }
      const name = this.#lib.string(at) ?? '';
      drop.counts.set(name, (drop.counts.get(name) ?? 0) + 1);
    });
    try {
      const code = step();
      if (code !== DONE) this.#drops = this.#drops.filter((each) => each !== drop);
      return code;
    } finally {
      stop();
    }
  }

  /** Returns the cascades of the transaction that is committing. */
  committed(): readonly DropCascade[] {
    return this.#drops.flatMap(({ table, before, counts }) => {
      const rows = [...counts].filter(([name]) => !isInternalName(name) && !isSameName(name, table));
      return rows.length === 0 ? [] : { table, before, rows };
    });
  }

  endTransaction(): void {
    if (this.#drops.length > 0) this.#drops = [];
  }
}
