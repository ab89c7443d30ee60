/**
 * The entry point `tidemark/level`: an abstract-level database in one table of a volume. It retries nothing,
 * so a write that fails with OUTCOME_UNKNOWN is reported as that.
 */
import { type AbstractDatabaseOptions, AbstractLevel, type AbstractOpenOptions } from 'abstract-level';
import { nearMiss, refuseUnknown } from '../../src/base/unknown-names.ts';
import { type IteratorOptions, TableIterator } from './iterator.ts';
import { type Operation, type RangeOptions, rangeOf, type SqlClient, Table } from './table.ts';

export type { SqlClient } from './table.ts';

const MANIFEST = {
  encodings: { view: true },
  permanence: true,
  createIfMissing: true,
  errorIfExists: true,
  has: true,
  seek: true,
  // That would promise a snapshot from the iterator's creation, and not only from its first read.
  implicitSnapshots: false,
};

const ENCODINGS = ['keyEncoding', 'valueEncoding'];
const OPEN_OPTIONS = [...ENCODINGS, 'createIfMissing', 'errorIfExists', 'passive'];
const BOUNDS = ['gt', 'gte', 'lt', 'lte'];
/** How other key-value stores name a range. */
const FOREIGN_BOUNDS = ['prefix', 'start', 'end', 'from', 'to', 'min', 'max'];
const CLEAR_OPTIONS = [...ENCODINGS, ...BOUNDS, 'reverse', 'limit', 'snapshot'];

/** abstract-level passes an application's own options on to its hooks and listeners, so only typos can be refused. */
function refuseTypos(options: object | undefined, known: readonly string[]): void {
  const typos = Object.keys(options ?? {}).filter((name) => !known.includes(name) && nearMiss(name, known));
  refuseUnknown(typos, known, 'VolumeLevel has no option');
}

export class VolumeLevel<K = string, V = string> extends AbstractLevel<Uint8Array, K, V> {
  readonly #table: Table;

  /** `client` is from `open()` or `@libsql/client`. Closing the database does not close it. */
  constructor(client: SqlClient, table = 'level', options?: AbstractDatabaseOptions<K, V>) {
    if (typeof client?.execute !== 'function' || typeof client.batch !== 'function')
      throw new TypeError('the first argument must be a client from open() or @libsql/client');
    if (typeof table !== 'string' || table === '')
      throw new TypeError('the second argument must be the name of a table');
    refuseTypos(options, OPEN_OPTIONS);
    super(MANIFEST, options);
    this.#table = new Table(client, table);
  }

  /** An existing table is only read, so a read-only token or a point in time can open it. */
  protected async _open(options: AbstractOpenOptions): Promise<void> {
    refuseTypos(options, OPEN_OPTIONS);
    const { createIfMissing, errorIfExists } = options;
    const table = this.#table;
    if (await table.exists()) {
      if (errorIfExists === true) throw new Error(`table '${table.name}' already exists`);
    } else if (createIfMissing === false) {
      throw new Error(`table '${table.name}' does not exist`);
    } else {
      await table.create({ mayExist: errorIfExists !== true });
    }
  }

  protected async _get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return (await this.#table.get([key]))[0];
  }

  protected _getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    return this.#table.get(keys);
  }

  protected async _has(key: Uint8Array): Promise<boolean> {
    return (await this.#table.has([key]))[0] === true;
  }

  protected _hasMany(keys: readonly Uint8Array[]): Promise<boolean[]> {
    return this.#table.has(keys);
  }

  protected _put(key: Uint8Array, value: Uint8Array, options: object): Promise<void> {
    refuseTypos(options, ENCODINGS);
    return this.#table.write([{ type: 'put', key, value }]);
  }

  protected _del(key: Uint8Array, options: object): Promise<void> {
    refuseTypos(options, ENCODINGS);
    return this.#table.write([{ type: 'del', key }]);
  }

  protected _batch(operations: readonly Operation[]): Promise<void> {
    for (const operation of operations) refuseTypos(operation, ENCODINGS);
    return this.#table.write(operations);
  }

  protected _clear(options: RangeOptions): Promise<void> {
    refuseTypos(options, CLEAR_OPTIONS);
    // An ignored range would delete every entry. A sublevel always adds its own.
    const isBounded = BOUNDS.some((bound) => bound in options);
    const suspects = Object.keys(options).filter((name) => !isBounded || FOREIGN_BOUNDS.includes(name));
    refuseUnknown(suspects, CLEAR_OPTIONS, 'clear() has no option');
    return this.#table.clear(rangeOf(options), options.limit);
  }

  protected _iterator(options: IteratorOptions): object {
    return new TableIterator(this, this.#table, options);
  }
}
