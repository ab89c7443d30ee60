/**
 * Proves the allow-list. Our SQLite and the `libsql` package compute expressions from the same file, and must agree on
 * every row about which there is no doubt.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import Libsql from 'libsql';
import { afterAll, describe, expect, it } from 'vitest';
import { SqlFailure, type SqlValue } from '../../../../../../compute-node/engine/api.ts';
import { PlainDatabase } from '../../../../../../compute-node/engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import {
  ALLOW_LIST,
  type Entry,
} from '../../../../../../compute-node/features/embedded-replicas/libsql/allow-list.ts';
import * as domains from '../../../../../../compute-node/features/embedded-replicas/libsql/domains.ts';
import {
  type IndexInput,
  IndexDoubts,
  NotAllowed,
} from '../../../../../../compute-node/features/embedded-replicas/libsql/doubts.ts';
import {
  affinityOf,
  textLiteral,
} from '../../../../../../compute-node/features/embedded-replicas/libsql/expression.ts';
import { typeOfNumber } from '../../../../../../compute-node/features/embedded-replicas/libsql/literals.ts';
import { fullRuns } from '../../../../../support/property-runs.ts';
import { SeededRandom } from '../../../../../support/seeded-random.ts';
import * as values from './hostile-values.ts';

const lib = await SqliteLibrary.load();
const folder = mkdtempSync(join(tmpdir(), 'tidemark-allow-list-'));
afterAll(() => rmSync(folder, { recursive: true }));

const SQLITE_ROW = 100;
const ROWS = fullRuns(400);
const TYPES = ['', 'TEXT', 'INTEGER', 'REAL', 'NUMERIC'];
/** The values that reach an operand's rules more often than arbitrary ones do. */
const FITTING = new Map([
  [domains.CHARACTERS, values.text],
  [domains.CHARACTERS_OR_BLOB, values.text],
  [domains.MATCHED, values.text],
  [domains.POSITION, values.smallInteger],
  [domains.TIME, values.time],
  [domains.MODIFIER, values.modifier],
  [domains.TIME_FORMAT, values.timeFormat],
  [domains.DOCUMENT, values.document],
  [domains.MAYBE_DOCUMENT, values.document],
  [domains.PATH, values.path],
  [domains.PATH_OR_LABEL, values.path],
]);

function column(name: string, type: string, more: Partial<IndexInput> = {}): IndexInput {
  return { name, affinity: affinityOf(type), generatedBy: null, defaultSql: null, ...more };
}

/** Any value can also arrive as a blob or as text, a document as JSONB, and text with bytes that are no UTF-8. */
function cellOf(random: SeededRandom, generator: values.Generator, parameter: string): [string, SqlValue] {
  if (generator === values.text && random.chance(0.2))
    return [`CAST(${parameter} AS TEXT)`, values.blob(random)];
  const value = (random.chance(0.85) ? generator : values.anyValue)(random);
  if (generator === values.document && random.chance(0.3))
    return [`iif(json_valid(${parameter}, 2), jsonb(${parameter}), ${parameter})`, value];
  return [random.chance(0.08) ? `CAST(${parameter} AS ${random.pick(['BLOB', 'TEXT'])})` : parameter, value];
}

/** One database with the table `t`, which libSQL reads from a copy. */
class Twins {
  readonly ours = PlainDatabase.open(lib, ':memory:');
  #theirs: Libsql.Database | null = null;
  static #files = 0;

  fill(random: SeededRandom, rows: number, generators: readonly values.Generator[]): void {
    for (let row = 0; row < rows; row += 1) {
      const cells = generators.map((generator, at) => cellOf(random, generator, `?${at + 1}`));
      const sql = `INSERT INTO t VALUES (${cells.map(([form]) => form)})`;
      this.ours.query(
        sql,
        cells.map(([, value]) => value),
      );
    }
  }

  /** Returns how many rows without a doubt have a value, and describes those that differ. */
  compare(sql: string, columns: readonly IndexInput[]): { proven: number; differences: string[] } {
    const doubt = new IndexDoubts(columns).of([sql], null);
    // An index does not tell the two zeros apart, and the bytes of text need not be UTF-8.
    const exact = `typeof(${sql}), iif(typeof(${sql}) = 'real', (${sql}) + 0.0, hex(${sql}))`;
    const rows = this.#provenRows(
      `SELECT rowid, ${exact} FROM t WHERE ${doubt ?? 'NULL'} ISNULL AND rowid = ?`,
    );
    const theirs = this.theirs.prepare(`SELECT ${exact} FROM t WHERE rowid = ?`).raw();
    const differences = rows.flatMap(([rowid, ...here]) => {
      const there = outcomeOf(() => theirs.all([rowid])[0]);
      if (String(here) === there) return [];
      const shown = columns.map(
        ({ name }) =>
          `typeof(${name}) || ' ' || iif(typeof(${name}) IN ('text', 'blob'), hex(${name}), quote(${name}))`,
      );
      const [operands] = this.ours.query(`SELECT ${shown.join(', ')} FROM t WHERE rowid = ${rowid}`);
      return [`${sql} of ${operands?.join(' | ')}: ${here} here, ${there} in libSQL`];
    });
    return {
      proven: rows.filter(([, type]) => type !== 'null').length,
      differences: differences.slice(0, 4),
    };
  }

  /** Skips the rows on which the expression fails, which no index can have. */
  #provenRows(select: string): unknown[][] {
    const rows: unknown[][] = [];
    const count = Number(this.ours.query('SELECT max(rowid) FROM t')[0]?.[0]);
    const statement = this.ours.prepare(select);
    for (let rowid = 1n; rowid <= count; rowid += 1n) {
      statement.bind({ args: [rowid], namedArgs: [] });
      if (lib.c.sqlite3_step(statement.pointer) === SQLITE_ROW) rows.push(statement.row());
      lib.c.sqlite3_reset(statement.pointer);
    }
    statement.finalize();
    return rows;
  }

  get theirs(): Libsql.Database {
    if (this.#theirs === null) {
      const path = join(folder, `${++Twins.#files}.db`);
      writeFileSync(path, lib.sqlite3.capi.sqlite3_js_db_export(this.ours.pointer));
      this.#theirs = new Libsql(path);
      this.#theirs.exec('BEGIN');
    }
    return this.#theirs;
  }

  [Symbol.dispose](): void {
    this.ours.close();
    this.#theirs?.close();
  }
}

function outcomeOf(compute: () => unknown): string {
  try {
    return String(compute());
  } catch (error) {
    return String(error);
  }
}

/** Writes an operation in one of its spellings, without parentheses around the operands. */
function spelled(random: SeededRandom, name: string, operands: readonly string[]): string {
  const [first, second, third] = operands;
  const not = random.pick(['', 'NOT ']);
  const arms = (parts: readonly string[]): string =>
    parts
      .map((part, at) => `${at % 2 === 1 ? 'THEN' : at === parts.length - 1 ? 'ELSE' : 'WHEN'} ${part}`)
      .join(' ');
  if (name.endsWith('()')) return `${name.slice(0, -1)}${operands.join(', ')})`;
  if (name.startsWith('CAST')) return `CAST(${first} ${name.slice('CAST '.length)})`;
  if (name.startsWith('COLLATE')) return `${first} ${name}`;
  if (name.startsWith('unary') || name === 'NOT') return `${name.replace('unary ', '')} ${first}`;
  const spellings: Record<string, string> = {
    'CASE WHEN': `CASE ${arms(operands)} END`,
    CASE: `CASE ${first} ${arms(operands.slice(1))} END`,
    IN: `${first} ${not}IN (${operands.slice(1).join(', ')})`,
    BETWEEN: `${first} ${not}BETWEEN ${second} AND ${third}`,
    LIKE: `${first} ${not}LIKE ${second}`,
    GLOB: `${first} ${not}GLOB ${second}`,
    'LIKE ESCAPE': `${first} ${not}LIKE ${second} ESCAPE ${third}`,
    IS: `${first} IS ${not}${random.pick(['', 'DISTINCT FROM '])}${second}`,
    'IS TRUE': `${first} IS ${not}${random.pick(['TRUE', 'FALSE'])}`,
    ISNULL: `${first} ${random.pick(['ISNULL', 'NOTNULL', 'NOT NULL', 'IS NULL', 'IS NOT NULL'])}`,
  };
  return spellings[name] ?? `${first} ${name} ${second}`;
}

function countsOf({ count: [least, most] }: Entry): number[] {
  return [least, least + 1, least + 2].filter((count) => count <= most);
}

function generatorOf({ domains }: Entry, at: number): values.Generator {
  const domain = domains[at] ?? (domains.at(-1) as domains.Domain);
  return FITTING.get(domain) ?? values.anyValue;
}

describe('libSQL computes the same', () => {
  it.each([...ALLOW_LIST])('for %s', (name, entry) => {
    const random = new SeededRandom(Buffer.from(name).reduce((seed, byte) => seed * 31 + byte, ROWS));
    for (const count of countsOf(entry)) {
      const names = Array.from({ length: count }, (_, at) => `c${at}`);
      using twins = new Twins();
      twins.ours.execute(`CREATE TABLE t (${names.join(', ')})`);
      twins.fill(
        random,
        ROWS,
        names.map((_, at) => (entry.compares ? values.oftenEqual : generatorOf(entry, at))),
      );
      const { proven, differences } = twins.compare(
        spelled(random, name, names),
        names.map((each) => column(each, '')),
      );
      expect(differences).toEqual([]);
      expect(proven).toBeGreaterThan(ROWS / 100);
    }
  });

  it('for nested expressions on columns of every affinity, also in generated columns', () => {
    const random = new SeededRandom(ROWS);
    const stored = TYPES.map((type, at) => column(`c${at}`, type));
    const entries = [...ALLOW_LIST];
    const comparisons = entries.filter(([, entry]) => entry.compares);
    const expression = (depth: number, generator: values.Generator): string => {
      if (depth > 0 && generator === values.anyValue) {
        const [name, entry] = random.pick(random.chance(0.25) ? comparisons : entries);
        const operands = Array.from({ length: random.pick(countsOf(entry)) }, (_, at) =>
          expression(depth - 1 - random.below(2), at === 0 ? values.anyValue : generatorOf(entry, at)),
        );
        return random.chance(0.3) ? `(${spelled(random, name, operands)})` : spelled(random, name, operands);
      }
      if (generator === values.anyValue && random.chance(0.8)) return random.pick(stored).name;
      const value = generator(random);
      if (typeof value === 'string') return textLiteral(value.replaceAll('\0', ''));
      return value instanceof Uint8Array
        ? `x'${Buffer.from(value).toString('hex')}'`
        : String(value).replace('Infinity', '9e999');
    };
    let proven = 0;
    for (let round = 0; round < ROWS / 60; round += 1) {
      using twins = new Twins();
      twins.ours.execute(`CREATE TABLE t (${TYPES.map((type, at) => `c${at} ${type}`).join(', ')})`);
      twins.fill(
        random,
        60,
        TYPES.map(() => values.anyValue),
      );
      const generated = TYPES.map((type, at) =>
        column(`g${at}`, type, { generatedBy: random.pick(stored).name }),
      );
      for (const [at, { name, generatedBy }] of generated.entries())
        twins.ours.execute(`ALTER TABLE t ADD COLUMN ${name} ${TYPES[at]} AS (${generatedBy})`);
      const nested = Array.from({ length: 25 }, () => expression(3, values.anyValue));
      for (const sql of [...generated.map(({ name }) => name), ...nested]) {
        try {
          twins.ours.prepare(`SELECT ${sql} FROM t`).finalize();
        } catch (error) {
          // Without parentheses, some operators cannot follow each other.
          if (error instanceof SqlFailure) continue;
          throw error;
        }
        const result = unlessNotAllowed(() => twins.compare(sql, [...stored, ...generated]));
        expect(result?.differences ?? []).toEqual([]);
        proven += result?.proven ?? 0;
      }
    }
    expect(proven).toBeGreaterThan(ROWS * 5);
  });

  it('for decimals, as literals and in text', () => {
    const random = new SeededRandom(ROWS);
    const decimals = Array.from({ length: ROWS * 20 }, () =>
      (random.next() * 10 ** random.below(12))
        .toFixed(random.below(10))
        .concat(random.pick(['', '', '', 'e3', 'e-2'])),
    );
    const literals = decimals.filter((text) => typeOfNumber(text) === 'real');
    const select = `VALUES ${literals.map((text) => `(${text})`).join(', ')}`;
    using twins = new Twins();
    twins.ours.execute('CREATE TABLE t (c)');
    twins.ours.query('INSERT INTO t SELECT value FROM json_each(?)', [JSON.stringify(decimals)]);
    expect(twins.ours.query(select).join()).toBe(twins.theirs.prepare(select).raw().all().join());
    const { proven, differences } = twins.compare('c + 0', [column('c', '')]);
    expect(differences).toEqual([]);
    expect(Math.min(proven, literals.length)).toBeGreaterThan(ROWS);
  });

  it('for the default of a column that is newer than its row', () => {
    const numbers =
      '0 7 007 0.0 0.00 1.0 1.5 1.50 .5 5. 1e3 0.1 0.0825 61.261768 0x10 0xFFFFFFFFF 2147483648 9007199254740993 9007199254740993.0 9223372036854775807 9223372036854775808'.split(
        ' ',
      );
    const defaults = [
      ...numbers.flatMap((number) => [number, `-${number}`, `+${number}`, `'${number}'`, `'-${number}'`]),
      ..."NULL|TRUE|FALSE|active|\"active\"|''|'inf'|x'31'|(1.50)|(-(-1.5))|(-'1')|(CAST(1.50 AS TEXT))|(CAST('1e3' AS INTEGER))".split(
        '|',
      ),
    ];
    let proven = 0;
    for (const type of TYPES) {
      using twins = new Twins();
      const added = defaults.map((sql, at) => `c${at} ${type} DEFAULT ${sql}`);
      twins.ours.execute(`CREATE TABLE t (c); INSERT INTO t VALUES (1); PRAGMA writable_schema = ON`);
      // One ALTER TABLE for each column would parse the schema hundreds of times.
      twins.ours.query('UPDATE sqlite_schema SET sql = ?', [`CREATE TABLE t (c, ${added.join(', ')})`]);
      twins.ours.execute('PRAGMA writable_schema = RESET');
      for (const [at, defaultSql] of defaults.entries()) {
        const result = unlessNotAllowed(() =>
          twins.compare(`c${at}`, [column(`c${at}`, type, { defaultSql })]),
        );
        expect.soft(result?.differences ?? [], `${type} DEFAULT ${defaultSql}`).toEqual([]);
        proven += result?.proven ?? 0;
      }
    }
    expect(proven).toBeGreaterThan(200);
  });

  it.each(['BINARY', 'NOCASE', 'RTRIM'])('for the order of the collation %s', (collation) => {
    using twins = new Twins();
    twins.ours.execute(`CREATE TABLE t (c); CREATE INDEX i ON t (c COLLATE ${collation})`);
    twins.fill(new SeededRandom(ROWS), ROWS, [
      (random) => random.pick([values.text, values.anyValue])(random),
    ]);
    const order = `SELECT rowid FROM t NOT INDEXED ORDER BY c COLLATE ${collation}, rowid`;
    expect(twins.theirs.prepare(order).raw().all().join()).toBe(twins.ours.query(order).join());
    expect(String(twins.theirs.prepare('PRAGMA integrity_check').raw().all())).toBe('ok');
  });
});

function unlessNotAllowed<T>(compare: () => T): T | null {
  try {
    return compare();
  } catch (error) {
    if (error instanceof NotAllowed && !/syntax/.test(error.message)) return null;
    throw error;
  }
}
