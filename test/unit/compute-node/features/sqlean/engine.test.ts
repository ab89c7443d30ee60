/** SQLean's functions on a volume: schemas, levels, replays and limits. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { EmptyCopy } from '../../../../../compute-node/features/deploy/online/empty-copy.ts';
import { RANDOM_FUNCTIONS } from '../../../../../compute-node/features/diff/volatile.ts';
import { checkDatabase } from '../../../../../compute-node/features/import/check-database.ts';
import { DEFINITIONS, sqleanCallsIn } from '../../../../../compute-node/features/sqlean/catalog.ts';
import { newScratchKey } from '../../../../../src/adapters/encryption/scratch-file.ts';
import { MIB } from '../../../../../src/base/limits.ts';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';
import { writeDatabase } from '../../../../support/sqlite/database-files.ts';
import { connectedToFile } from '../../../../support/engine/imported-file.ts';

const uuidOf = (version: number) =>
  expect.stringMatching(`^[0-9a-f]{8}-[0-9a-f]{4}-${version}[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`);

async function connected(options: Parameters<typeof CoreHarness.create>[0] = {}) {
  const h = await CoreHarness.create(options);
  return { h, a: h.connect(), b: h.connect() };
}

describe('a schema', () => {
  it('can call the functions everywhere, even if it is not trusted', async () => {
    const { h, a } = await connected();
    h.ok(
      a,
      'PRAGMA trusted_schema = OFF',
      `CREATE TABLE t (id DEFAULT (uuid4()), at DEFAULT (uuid7()), name CHECK (regexp_like(name, '^\\w+$')), sound AS (soundex(name)))`,
      'CREATE UNIQUE INDEX folded ON t (text_casefold(name))',
      'CREATE VIEW spread AS SELECT var_pop(value) FROM generate_series(1, 2)',
      'CREATE TRIGGER padded AFTER INSERT ON t BEGIN UPDATE t SET name = rpad(name, 7, 1); END',
      "INSERT INTO t (name) VALUES ('Emile')",
      'ALTER TABLE t RENAME TO person',
      'ALTER TABLE person ALTER COLUMN name TO name TEXT CHECK (text_length(name) > 2)',
      'VACUUM',
    );
    expect(h.rows(h.connect(true), 'SELECT * FROM person, spread, pragma_integrity_check')).toEqual([
      [uuidOf(4), uuidOf(7), 'Emile11', 'E540', 0.25, 'ok'],
    ]);
    for (const name of ['é', 'EMILE11'])
      expect(h.errorOf(a, 'INSERT INTO person (name) VALUES (?)', name)).not.toBeNull();
    expect(h.errorOf(a, 'CREATE INDEX bad ON person (name || uuid())')?.message).toContain(
      'non-deterministic',
    );
  });

  it('can have, and drop, its own generate_series', async () => {
    const { h, a } = await connected();
    const script = `DROP VIEW IF EXISTS generate_series; DROP TABLE IF EXISTS generate_series;
      CREATE TABLE generate_series (n); INSERT INTO generate_series VALUES (7)`;
    expect(h.script(a, script)).toBeNull();
    expect(h.rows(a, 'SELECT * FROM generate_series, stats_seq(1, 1)')).toEqual([[7n, 1n]]);
    h.ok(a, 'DROP TABLE IF EXISTS generate_series', 'DROP TABLE IF EXISTS generate_series');
    expect(h.errorOf(a, 'DROP TABLE generate_series')).not.toBeNull();
    expect(
      h.rows(a, 'SELECT count(*) FROM generate_series(9223372036854775806, 9223372036854775807)'),
    ).toEqual([[2n]]);
  });

  it('can be copied for an online migration', async () => {
    const copy = await EmptyCopy.open([{ name: 't', sql: 'CREATE TABLE t (a, b AS (soundex(a)))' }]);
    onTestFinished(() => copy.close());
    expect(
      copy
        .programOf('UPDATE t SET a = uuid7() WHERE 0 IN (SELECT b FROM t)')
        .flatMap(({ table }) => table ?? []),
    ).toContain('main.t');
  });

  it('is searched for calls, not for types, tables and columns of the same names', () => {
    const definitions = [
      'CREATE TABLE reverse (md5, id DEFAULT (UUID4()) REFERENCES uuid (id))',
      'CREATE UNIQUE INDEX i ON translate ("sha1"(a), \'sha256(\')',
      'CREATE VIEW repeat (a) AS SELECT 1 FROM t JOIN generate_series(1, 2) ON soundex(a)',
      'CREATE TABLE member (id UUID(16) PRIMARY KEY, digest SHA256(32))',
      "CREATE VIEW found AS SELECT CAST(a AS MD5(16)) FROM translate('word')",
    ];
    expect(sqleanCallsIn(definitions)).toEqual(['generate_series', 'sha1', 'soundex', 'uuid4']);
  });
});

describe("an application's own function with one of the names", () => {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-sqlean-'));
  afterAll(() => rmSync(folder, { recursive: true }));
  let files = 0;

  const CHECK = {
    kind: 'check',
    scratch: null,
    usesSqlean: true,
  } as const;

  /** Writes a file whose schema calls `own` where SQLite has run `upper`. */
  const fileOf = (definitions: string, own: string): string =>
    writeDatabase(
      join(folder, `${++files}.db`),
      `${definitions}; INSERT INTO t (a) VALUES ('x'), ('y'); CREATE TABLE other (a);
       PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = replace(sql, 'upper', '${own}')`,
    );

  async function imported(definitions: string, own: string) {
    const filePath = fileOf(definitions, own);
    const result = await checkDatabase({ ...CHECK, filePath, convertTo: null });
    if (result.kind !== 'fits') throw new Error(result.why);
    return { notes: result.notes, ...(await connectedToFile(readFileSync(filePath), result)) };
  }

  it.each([
    ['uuid', 'CREATE TABLE t (a, b AS (upper(a)) STORED)'],
    ['uuid7', 'CREATE TABLE t (a); CREATE UNIQUE INDEX i ON t (upper(a))'],
    ['variance', 'CREATE TABLE t (a CHECK (upper(a) > 0))'],
  ])('leaves the volume usable: %s', async (own, definitions) => {
    const { h, a, b } = await imported(definitions, own);
    expect(h.rows(a, 'SELECT count(*) FROM other')).toEqual([[0n]]);
    h.ok(a, 'INSERT INTO other VALUES (1)', 'CREATE TABLE more (a)', 'DROP TABLE more');
    expect(h.rows(b, 'SELECT a FROM t')).toEqual([['x'], ['y']]);
    expect(h.errorOf(a, 'SELECT md5(a) FROM t')?.nextStep).toContain('one of their names');
    h.ok(a, 'BEGIN', 'DROP TABLE t', 'SELECT a FROM other', 'ROLLBACK');
    h.ok(a, 'SELECT a FROM other');
    h.ok(a, 'DROP TABLE t', 'SELECT md5(a) FROM other');
    h.ok(b, 'SELECT md5(a) FROM other');
  });

  it('has its index rebuilt by an import, only if the results differ', async () => {
    const definitions = 'CREATE TABLE t (a); CREATE INDEX i ON t (upper(a))';
    expect((await imported(definitions, 'text_upper')).notes).toEqual([]);
    const { h, a, notes } = await imported(definitions, 'md5');
    expect(notes).toEqual([expect.stringContaining('index i of table t was rebuilt')]);
    expect(h.rows(a, "SELECT a FROM t INDEXED BY i WHERE md5(a) = md5('y')")).toEqual([['y']]);
  });

  it.each([
    ['soundex', "CREATE TABLE t (a); CREATE INDEX i ON t (upper(a || 'é'))"],
    ['text_length', 'CREATE TABLE t (a); CREATE UNIQUE INDEX i ON t (upper(a))'],
    ['soundex', "CREATE TABLE t (a, b TEXT AS (upper(a || 'é')))"],
  ])(
    "is refused by an import, but not by a restore, if SQLean's fails on its rows: %s in %s",
    async (own, definitions) => {
      const setup = { ...CHECK, filePath: fileOf(definitions, own), convertTo: null };
      expect(await checkDatabase(setup)).toMatchObject({
        why: expect.stringContaining('only shares its name'),
      });
      expect(await checkDatabase({ ...setup, isThorough: true })).toMatchObject({ kind: 'fits' });
    },
  );

  it("keeps its stored results from being replaced with SQLean's in a conversion from UTF-16", async () => {
    const filePath = fileOf("PRAGMA encoding = 'UTF-16'; CREATE TABLE t (a, b AS (upper(a)) STORED)", 'md5');
    const convertTo = { path: `${filePath}.out`, key: newScratchKey() };
    expect(await checkDatabase({ ...CHECK, filePath, convertTo })).toMatchObject({
      why: expect.stringContaining('cannot be converted'),
    });
  });
});

describe('random functions', () => {
  it('give a replay the values that the client saw', async () => {
    vi.useFakeTimers({ toFake: ['Date'], now: 1_700_000_000_123 });
    onTestFinished(() => void vi.useRealTimers());
    const { h, a, b } = await connected();
    h.ok(a, 'CREATE TABLE t (a, b DEFAULT (uuid4()), c DEFAULT (uuid7()))', 'CREATE TABLE other (a)');
    h.ok(a, 'BEGIN CONCURRENT');
    const seen = h.rows(
      a,
      'INSERT INTO t (a) SELECT math_sqrt(value) || uuid() FROM generate_series(1, 3) RETURNING *',
    );
    vi.setSystemTime(1_700_000_005_000);
    h.ok(b, 'INSERT INTO other VALUES (uuid4())');
    h.ok(a, 'COMMIT');
    expect(h.rows(b, 'SELECT * FROM t')).toEqual(seen);
    expect(new Set(seen.flat()).size).toBe(9);
    expect(h.rows(b, 'SELECT DISTINCT uuid7_timestamp_ms(c), uuid7_timestamp_ms(uuid7(5)) FROM t')).toEqual([
      [1_700_000_000_123n, 5_000n],
    ]);
  });

  it('return NULL for a UUID only for a time that is no number in range', async () => {
    const { h, a } = await connected();
    for (const time of ["'2026-01-01'", "''", '-1', 'NULL', '281474976711'])
      expect(h.rows(a, `SELECT uuid7(${time})`), time).toEqual([[null]]);
    expect(h.rows(a, 'SELECT uuid7_timestamp_ms(uuid7(?))', 1.5)).toEqual([[1_500n]]);
  });

  it('are known to deployments', () => {
    const names = DEFINITIONS.filter(({ isRandom }) => isRandom).flatMap(({ names }) => names.split(' '));
    expect(RANDOM_FUNCTIONS).toEqual(expect.arrayContaining(names));
  });
});

describe('a costly call', () => {
  const LONG = 'hex(zeroblob(200000))';

  it('stops when its statement times out', async () => {
    const { h, a } = await connected({ limits: { statementTimeoutMs: 30 } });
    h.tickMs = 1;
    for (const call of [
      ...['levenshtein', 'dlevenshtein', 'edit_distance', 'jaro_winkler'].map(
        (name) => `${name}(${LONG}, replace(${LONG}, 0, 1))`,
      ),
      `regexp_like(${LONG}, '0{5000}1')`,
      `text_like('%' || ${LONG} || 1, ${LONG} || ${LONG})`,
      `text_index(${LONG} || ${LONG}, ${LONG} || 1)`,
      'blake3(zeroblob(9000000))',
      'count(*) FROM generate_series(1)',
    ])
      expect(h.errorOf(a, `SELECT ${call}`)?.message, call).toContain('time limit');
  });

  it('takes linear time for all matches of any pattern', async () => {
    // The clock advances at each check for an interrupt, so it counts work.
    const { h, a } = await connected({ limits: { statementTimeoutMs: 1_000 } });
    h.tickMs = 1;
    const sql = "SELECT regexp_like(?1, '^(0+)+(0|00)*1'), length(regexp_replace(?1, '0*1|0', 'xy'))";
    expect(h.rows(a, sql, '0'.repeat(20_000))).toEqual([[0n, 40_000n]]);
  });

  it('compiles a class once, however many patterns have it', async () => {
    const { h, a } = await connected();
    const sql = "SELECT regexp_like('я', '[' || repeat('\\w\\p{Lu}', ?) || ']')";
    h.rows(a, sql, 1n);
    const sources: string[] = [];
    const construct = (target: RegExpConstructor, [source, flags]: string[]) => {
      sources.push(String(source));
      return new target(String(source), flags);
    };
    vi.stubGlobal('RegExp', new Proxy(RegExp, { construct }));
    onTestFinished(() => void vi.unstubAllGlobals());
    expect(h.rows(a, sql, 50n)).toEqual([[1n]]);
    expect(sources.join()).not.toContain('\\p');
  });

  it('never takes a long run of invalid bytes in one step', async () => {
    const { h, a } = await connected();
    expect(
      h.rows(
        a,
        "SELECT text_length(b), text_size(text_rtrim('a' || b, x'80808080')) FROM (SELECT repeat(x'80', 400) AS b)",
      ),
    ).toEqual([[100n, 1n]]);
  });

  it('keeps to the limits of a value and of memory, and gives its memory back', async () => {
    const { h, a } = await connected({ limits: { sqlMemoryBytes: 8 * MIB } });
    for (const call of ["repeat('ab', 2000000000)", "lpad('a', 2000000000)"])
      expect(h.errorOf(a, `SELECT ${call}`)?.code).toBe('SQLITE_TOOBIG');
    for (const call of [
      "levenshtein('a', hex(zeroblob(2000000)))",
      "regexp_like(hex(zeroblob(500000)), '(1?){999}')",
    ])
      expect(h.errorOf(a, `SELECT ${call}`)?.code).toBe('SQLITE_NOMEM');
    expect(h.rows(a, "SELECT sum(length(repeat('a', 1000000 + value))) FROM generate_series(1, 99)")).toEqual(
      [[99_004_950n]],
    );
  });

  it('is refused if its pattern is huge, or cannot be matched in linear time', async () => {
    const { h, a } = await connected();
    for (const pattern of ['(a{999}){999}', '(){99999999999}', '('.repeat(9_999), 'a'.repeat(60_000)])
      expect(h.errorOf(a, "SELECT regexp_like('a', ?)", pattern)?.message).toMatch(/(more|longer) than/);
    for (const pattern of ['(a)\\1', '(?=a)', '(?<!a)', '(?>a)', 'a++', '(?R)', '(*ANY)'])
      expect(h.errorOf(a, "SELECT regexp_like('a', ?)", pattern)?.message).toContain('not supported');
  });
});
