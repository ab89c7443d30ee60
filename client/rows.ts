/**
 * Builds rows like those of `@libsql/client`: accessible by index and column name, with only the names
 * enumerable. The indexes and `length` are on a prototype shared by all results with the same columns, so a
 * row costs no more than a plain object.
 */
import type { SqlValue } from '../compute-node/engine/api.ts';
import type { IntMode, Row, Value } from './types.ts';

/**
 * The row prototypes, keyed by column names. Null means that such rows must be built individually. An
 * application typically has few distinct statements and many results of each.
 */
const prototypes = new Map<string, object | null>();
const MAX_PROTOTYPES = 1_000;

export function makeRows(
  columns: readonly string[],
  values: readonly (readonly SqlValue[])[],
  intMode: IntMode,
): Row[] {
  if (values.length === 0) return [];
  const prototype = prototypeOf(columns);
  if (prototype === null) return values.map((row) => exactRow(columns, row, intMode));
  return values.map((row) => {
    const made = Object.create(prototype) as Row;
    for (let i = 0; i < columns.length; i++) made[columns[i]!] = toValue(row[i]!, intMode);
    return made;
  });
}

function prototypeOf(columns: readonly string[]): object | null {
  // A SQLite column name never contains NUL.
  const key = columns.join('\0');
  let prototype = prototypes.get(key);
  if (prototype === undefined) {
    prototype = isPlain(columns) ? makePrototype(columns) : null;
    if (prototypes.size >= MAX_PROTOTYPES) prototypes.clear();
    prototypes.set(key, prototype);
  }
  return prototype;
}

/** Returns true if the names are unique and none is `length`, `__proto__` or an index. */
function isPlain(columns: readonly string[]): boolean {
  return (
    new Set(columns).size === columns.length &&
    columns.every((name) => name !== 'length' && name !== '__proto__' && !/^\d+$/.test(name))
  );
}

function makePrototype(columns: readonly string[]): object {
  return Object.create(Object.prototype, {
    length: { value: columns.length },
    ...Object.fromEntries(
      columns.map((name, i) => [
        i,
        {
          get(this: Row): Value {
            return this[name] as Value;
          },
        },
      ]),
    ),
  });
}

/** Builds a row without a shared prototype. If columns share a name, the name refers to the first. */
function exactRow(columns: readonly string[], row: readonly SqlValue[], intMode: IntMode): Row {
  const made = {} as Row;
  Object.defineProperty(made, 'length', { value: row.length });
  for (let i = 0; i < row.length; i++) {
    const value = toValue(row[i]!, intMode);
    Object.defineProperty(made, i, { value });
    const name = columns[i]!;
    if (Object.hasOwn(made, name)) continue;
    Object.defineProperty(made, name, { value, enumerable: true, configurable: true, writable: true });
  }
  return made;
}

/** Converts a value for the caller. Throws RangeError for an integer that `number` mode cannot hold. */
export function toValue(value: SqlValue, intMode: IntMode): Value {
  if (typeof value === 'bigint') return toInteger(value, intMode);
  // The caller gets a copy, because the bytes may be a view into a larger buffer.
  if (value instanceof Uint8Array) return value.slice().buffer as ArrayBuffer;
  return value;
}

function toInteger(value: bigint, intMode: IntMode): Value {
  switch (intMode) {
    case 'bigint':
      return value;
    case 'string':
      return String(value);
    case 'number': {
      const number = Number(value);
      if (Number.isSafeInteger(number)) return number;
      throw new RangeError(
        'Received integer which is too large to be safely represented as a JavaScript number',
      );
    }
  }
}
