import type { Extension, Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import type { TableFunction } from '../../engine/worker/sqlite/table-function.ts';
import { conversionTo, distance, extraction, indexExpression } from './functions.ts';
import { INDEX_FUNCTION } from './index-definition.ts';
import { type Kernel, loadKernel, type SqlFunction } from './kernel.ts';
import { type Scan, SEARCH_FUNCTIONS, type SearchEnvironment } from './search.ts';
import { resultError } from '../../engine/worker/sqlite/sql-values.ts';
import { topKTable } from './top-k-table.ts';
import { verifyVectorColumns } from './index-schema.ts';

const UTF8 = 1;
const DETERMINISTIC = 0x800;
const DIRECT_ONLY = 0x8_0000;
const INNOCUOUS = 0x20_0000;
const PURE = UTF8 | DETERMINISTIC | INNOCUOUS;
const INTERNAL = UTF8 | DIRECT_ONLY;
const ANY_COUNT = -1;

type KernelFunction = 'sqlCosine' | 'sqlL2' | 'sqlIsCandidate';
type Definition = readonly [name: string, count: number, flags: number, body: SqlFunction | KernelFunction];

interface RegisteredFunction {
  readonly name: Pointer;
  readonly count: number;
  readonly flags: number;
  readonly body: SqlFunction | KernelFunction;
  /** The function's position in WebAssembly's table, which is what C calls a function pointer. */
  readonly pointer: Pointer;
}

interface FunctionTable {
  get(pointer: Pointer): unknown;
  set(pointer: Pointer, target: unknown): void;
  grow(count: number, target: unknown): Pointer;
}

/** Makes vectors available to the connections of `lib`. */
export function enableVectors(lib: SqliteLibrary): void {
  lib.extensions.getOrInsertComputed('vectors', () => new VectorExtension(lib));
}

class VectorExtension implements Extension, SearchEnvironment {
  readonly lib: SqliteLibrary;
  readonly verifyTable = verifyVectorColumns;
  scan: Scan | null = null;
  readonly #table: FunctionTable;
  readonly #functions: readonly RegisteredFunction[];
  readonly #topK: TableFunction;
  readonly #topKName: Pointer;
  #kernel: Kernel | null = null;

  constructor(lib: SqliteLibrary) {
    this.lib = lib;
    this.#table = lib.sqlite3.wasm.functionTable() as unknown as FunctionTable;
    const dispatcher = lib.callback('v(pip)', (context: Pointer, count: number, values: Pointer) => {
      this.#dispatch(context, count, values);
      return 0;
    });
    this.#functions = this.#definitions().map(([name, count, flags, body]) => ({
      name: lib.ownedString(name),
      count,
      flags,
      body,
      // A function of the kernel gets a pointer of its own, which leads to the dispatcher until it is loaded.
      pointer: typeof body === 'string' ? this.#table.grow(1, this.#table.get(dispatcher)) : dispatcher,
    }));
    this.#topK = topKTable(this);
    this.#topKName = lib.ownedString('vector_top_k');
  }

  addTo(database: Pointer): boolean {
    const { c } = this.lib;
    return (
      this.#functions.every(
        ({ name, count, flags, pointer }, index) =>
          c.sqlite3_create_function_v2(database, name, count, flags, index, pointer, 0, 0, 0) === 0,
      ) && c.sqlite3_create_module(database, this.#topKName, this.#topK.module, 0) === 0
    );
  }

  get kernel(): Kernel {
    if (this.#kernel !== null) return this.#kernel;
    const kernel = loadKernel(this.lib, {
      otherDistance: (context, values, isL2) => {
        try {
          distance(this.lib, kernel, isL2 ? 'l2' : 'cosine', context, values);
        } catch (thrown) {
          resultError(this.lib, context, thrown);
        }
      },
      onCandidate: (lower, upper) => {
        if (this.scan === null) return Number.POSITIVE_INFINITY;
        this.scan.lowerBound = lower;
        return this.scan.cutoff.add(upper);
      },
    });
    for (const { body, pointer } of this.#functions)
      if (typeof body === 'string') this.#table.set(pointer, kernel[body]);
    this.#kernel = kernel;
    return kernel;
  }

  #definitions(): readonly Definition[] {
    const { lib } = this;
    const ofScan =
      (read: (scan: Scan) => number): SqlFunction =>
      (context) => {
        if (this.scan !== null) lib.c.sqlite3_result_double(context, read(this.scan));
      };
    return [
      ['vector', 1, PURE, conversionTo(lib, 'float32')],
      ['vector32', 1, PURE, conversionTo(lib, 'float32')],
      ['vector64', 1, PURE, conversionTo(lib, 'float64')],
      ['vector16', 1, PURE, conversionTo(lib, 'float16')],
      ['vectorb16', 1, PURE, conversionTo(lib, 'floatb16')],
      ['vector8', 1, PURE, conversionTo(lib, 'float8')],
      ['vector1bit', 1, PURE, conversionTo(lib, 'float1bit')],
      ['vector_extract', 1, PURE, extraction(lib)],
      ['vector_distance_cos', 2, PURE, 'sqlCosine'],
      ['vector_distance_l2', 2, PURE, 'sqlL2'],
      [INDEX_FUNCTION, ANY_COUNT, PURE, indexExpression(lib)],
      [SEARCH_FUNCTIONS.isCandidate, 1, INTERNAL, 'sqlIsCandidate'],
      [SEARCH_FUNCTIONS.lowerBound, 0, INTERNAL, ofScan(({ lowerBound }) => lowerBound)],
      [SEARCH_FUNCTIONS.cutoff, 0, INTERNAL, ofScan(({ cutoff }) => cutoff.exact())],
    ];
  }

  /** Calls the function whose position in the list is the context's user data. */
  #dispatch(context: Pointer, count: number, values: Pointer): void {
    try {
      const { body } = this.#functions[this.lib.c.sqlite3_user_data(context)] as RegisteredFunction;
      (typeof body === 'string' ? this.kernel[body] : body)(context, count, values);
    } catch (thrown) {
      resultError(this.lib, context, thrown);
    }
  }
}
