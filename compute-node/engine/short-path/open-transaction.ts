/** What the writer thread needs to repeat a transaction that is open on the main thread between two batches. */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import type { SqlValue, Statement } from '../api.ts';
import type { ClientMemory } from '../client-memory.ts';
import { beginsForLibrary, isLoneBegin } from '../worker/library-transactions.ts';
import type { MovedStatement, MovedTransaction } from '../worker-messages.ts';
import type { ShortBatch } from './attempt-runner.ts';
import type { HeldPages } from './short-pages.ts';

const VALUE_BYTES = 24;

export class OpenTransaction {
  /** The client's state before the transaction. */
  readonly start: ClientMemory | null;
  readonly statements: MovedStatement[] = [];
  holdsWriterLock = false;
  readonly #enforcesForeignKeys: boolean;
  readonly #opening: MovedTransaction['opening'];
  #openedBy: MovedTransaction['openedBy'];
  readonly #sinceMs = performance.now();
  readonly #held: HeldPages;
  #pages = 0;

  /** The record counts towards `held` until `release`. */
  constructor({ memory, source: { steps }, plan, enforcesForeignKeys }: ShortBatch, held: HeldPages) {
    this.start = memory;
    this.#enforcesForeignKeys = enforcesForeignKeys;
    this.#held = held;
    this.#opening = plan.isImmediate ? 'BEGIN IMMEDIATE' : 'BEGIN';
    this.#openedBy = beginsForLibrary(steps, 0) ? 'library' : isLoneBegin(steps) ? 'lone-begin' : 'sql';
  }

  /** Records a batch that has succeeded. It copies the arguments, which belong to the caller. */
  add(statements: readonly MovedStatement[], outputBytes: number, holdsWriterLock: boolean): void {
    let bytes = outputBytes;
    const copy = (value: SqlValue): SqlValue => {
      bytes += VALUE_BYTES + (typeof value === 'string' || value instanceof Uint8Array ? value.length : 0);
      return value instanceof Uint8Array ? new Uint8Array(value) : value;
    };
    for (const statement of statements) {
      const { sql, args, namedArgs, wantRows } = statement.request;
      const named = namedArgs.map(({ name, value }) => ({ name, value: copy(value) }));
      const request: Statement = { sql, args: args.map(copy), namedArgs: named, wantRows };
      bytes += sql.length;
      this.statements.push({ ...statement, request });
    }
    if (this.#openedBy === 'lone-begin' && statements.length > 0) this.#openedBy = 'sql';
    this.holdsWriterLock = holdsWriterLock;
    this.#pages += bytes / PAGE_SIZE_BYTES;
    this.#held.count += bytes / PAGE_SIZE_BYTES;
  }

  get moved(): MovedTransaction {
    const { statements, holdsWriterLock } = this;
    const ageMs = performance.now() - this.#sinceMs;
    return {
      opening: this.#opening,
      openedBy: this.#openedBy,
      enforcesForeignKeys: this.#enforcesForeignKeys,
      statements,
      holdsWriterLock,
      ageMs,
    };
  }

  release(): void {
    this.#held.count -= this.#pages;
  }
}
