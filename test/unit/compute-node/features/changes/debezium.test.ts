import { beforeEach, expect, test } from 'vitest';
import type { ChangeFormat } from '../../../../../compute-node/features/changes/format/encoder.ts';
import { StepWriter } from '../../../../../src/backup/steps.ts';
import { MemoryChanges } from '../../../../support/features/changes/memory-changes.ts';

interface Envelope {
  readonly op: string;
  readonly source: { readonly cursor: string; readonly snapshot: string };
}

const PLAIN = { kind: 'debezium', withSchema: false, isKeyed: false, withCursors: false } as const;

let volume: MemoryChanges;
beforeEach(async () => {
  volume = await MemoryChanges.open();
  volume.commit('CREATE TABLE t (id INTEGER PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1), (2, 2)');
  return () => volume.database.close();
});

function outputOf(sql: string, format: ChangeFormat = PLAIN) {
  const [output] = volume.stream({ format }).outputs(volume.commit(sql));
  const lines = Buffer.from(output?.bytes ?? [])
    .toString()
    .split('\n')
    .slice(0, -1);
  return { lines, problem: output?.problem, events: () => lines.map((line) => JSON.parse(line) as Envelope) };
}

test('sends only rows, and the new cursor only with the last', () => {
  const { events } = outputOf(
    'DELETE FROM t WHERE id = 1; UPDATE t SET n = 5; INSERT INTO t VALUES (3, NULL); CREATE TABLE u (v)',
  );
  const source = {
    connector: 'tidemark',
    db: 'main',
    table: 't',
    lsn: 2,
    ts_ms: 2,
    snapshot: 'false',
    cursor: 'v.1.1000',
  };
  expect(events()).toMatchObject([
    { op: 'd', before: { id: 1, n: 1 }, after: null, source, transaction: { id: '2', total_order: 1 } },
    { op: 'u', before: { id: 2, n: 2 }, after: { id: 2, n: 5 }, source, ts_ms: expect.any(Number) },
    { op: 'c', before: null, after: { id: 3, n: null }, source: { ...source, cursor: 'v.2.2000' } },
  ]);
});

test('follows a delete with a tombstone, which a consumer cannot miss by resuming after the delete', () => {
  const format = { ...PLAIN, isKeyed: true, withTombstones: true };
  const { lines } = outputOf('UPDATE t SET n = 5 WHERE id = 1; DELETE FROM t WHERE id = 2', format);
  const fields = lines.map((line) => line.split('\t'));
  expect(fields.map(([key]) => key)).toEqual(['{"id":1}', '{"id":2}', '{"id":2}']);
  expect(JSON.parse(fields[1]?.[1] ?? '')).toMatchObject({ op: 'd', source: { cursor: 'v.1.1000' } });
  expect(fields[2]?.[1]).toBe('');
});

test('keeps a whole real of a column without a type apart from an integer', () => {
  expect(outputOf('CREATE TABLE u (a, b); INSERT INTO u VALUES (5, 5.0)').lines[0]).toContain(
    '"a":5,"b":5.0,',
  );
});

test('marks the rows of a snapshot', () => {
  const stream = volume.stream({ format: PLAIN, cursor: { ...volume.cursor, snapshot: [] } });
  expect(stream.events<Envelope>({ kind: 'snapshot' })).toMatchObject([
    { op: 'r', source: { snapshot: 'true', cursor: 'v.1.1000.s' }, transaction: null },
    { op: 'r', source: { snapshot: 'last', cursor: 'v.1.1000' } },
  ]);
});

test('adds keys and schemas, with one type per declared type', () => {
  volume.commit(
    'CREATE TABLE "all types" (i BIGINT, r REAL, d DECIMAL(9,2), s VARCHAR(9), b BLOB, f BOOLEAN, at DATETIME, x)',
  );
  const sql = `INSERT INTO "all types" VALUES (9223372036854775807, 1.5, 3, 'a\tb', x'00ff', 1, 1700000000, 'x')`;
  const [line = ''] = outputOf(sql, { ...PLAIN, withSchema: true, isKeyed: true }).lines;
  expect(line).toContain('"i":9223372036854775807,');
  const [key, value] = line.split('\t').map((part) => JSON.parse(part));
  expect(key).toMatchObject({
    schema: { name: 'main.all_types.Key', fields: [{ field: '_rowid_' }] },
    payload: { _rowid_: 1 },
  });
  expect(value.payload.after).toMatchObject({
    r: 1.5,
    d: 3,
    s: 'a\tb',
    b: 'AP8=',
    f: true,
    at: '1700000000',
    x: 'x',
    _rowid_: 1,
  });
  expect(value.schema.fields[1].fields.map(({ type }: { type: string }) => type).join()).toBe(
    'int64,double,double,string,bytes,boolean,string,string,int64',
  );
});

test('sends vectors as bytes, in both spellings of their types and if they were stored as text', () => {
  volume.commit('CREATE TABLE v (a F32_BLOB(2), b FLOAT32(2), c float1bit (2), d F32_BLOB(2), n FLOAT8)');
  const blob = "x'0000803f00000040'";
  const sql = `INSERT INTO v VALUES (${blob}, ${blob}, x'030e03', '[1, 2]', 1.5)`;
  const { lines, problem } = outputOf(sql, { ...PLAIN, withSchema: true });
  expect(problem).toBeNull();
  const { schema, payload } = JSON.parse(lines[0] ?? '');
  const bytes = 'AACAPwAAAEA=';
  expect(payload.after).toEqual({ a: bytes, b: bytes, c: 'Aw4D', d: bytes, n: 1.5, _rowid_: 1 });
  expect(schema.fields[1].fields.map(({ type }: { type: string }) => type).join()).toBe(
    'bytes,bytes,bytes,bytes,double,int64',
  );
  expect(outputOf("UPDATE v SET d = 'none'").problem).toContain("column 'd'");
});

test('a value that does not fit stops the stream after the other rows, and no line has the new cursor', () => {
  const { events, problem } = outputOf("UPDATE t SET n = iif(id = 1, 'many', 7)", {
    ...PLAIN,
    withCursors: true,
  });
  expect(problem).toBe(
    `column 'n' of row {"id":1} in table 't' has a value that does not fit its declared type 'INT'`,
  );
  expect(events()).toMatchObject([{ after: { id: 2, n: 7 }, source: { cursor: 'v.1.1000' } }]);
  const corrected = outputOf('UPDATE t SET n = 3 WHERE id = 1');
  expect(corrected.problem).toBeNull();
  expect(corrected.events()).toMatchObject([{ before: { id: 1, n: null }, after: { id: 1, n: 3 } }]);
});

test('a dropped table stops the stream', () => {
  expect(outputOf('DROP TABLE t').problem).toBe("table 't' was dropped");
});

test('the problem says how many changes were left out', () => {
  expect(outputOf("UPDATE t SET n = 'many'").problem).toMatch(
    /\{"id":1\}.* \(the first of 2 such changes\)$/,
  );
});

test('the stream stops at the commit with the problem, although later ones were read with it', () => {
  const stream = volume.stream({ format: PLAIN });
  const writer = new StepWriter();
  for (const value of ['3', "'many'", '4'])
    writer.add(volume.commit(`UPDATE t SET n = ${value} WHERE id = 1`));
  const [output, ...more] = stream.outputs({ kind: 'commits', steps: writer.bytes });
  expect(more).toEqual([]);
  expect(output).toMatchObject({ cursor: { lsn: 3 }, problem: expect.stringContaining("column 'n'") });
  expect(JSON.parse(Buffer.from(output?.bytes ?? []).toString())).toMatchObject({ after: { n: 3 } });
});

test('a snapshot stops after the part with the problem, and resumes from there', () => {
  volume.commit(`UPDATE t SET n = 'many' WHERE id = 1;
    WITH RECURSIVE s(id) AS (SELECT 3 UNION ALL SELECT id + 1 FROM s LIMIT 998) INSERT INTO t SELECT id, id FROM s`);
  const stream = volume.stream({ format: PLAIN, cursor: { ...volume.cursor, snapshot: [] } });
  const [output, ...more] = stream.outputs({ kind: 'snapshot' });
  expect([output?.problem, more]).toEqual([expect.stringContaining('{"id":1}'), []]);
  const sent =
    Buffer.from(output?.bytes ?? [])
      .toString()
      .split('\n').length - 1;
  const rest = volume
    .stream({ format: PLAIN, cursor: output?.cursor ?? volume.cursor })
    .events({ kind: 'snapshot' });
  expect(rest.length).toBeGreaterThan(0);
  expect(sent + rest.length).toBe(999);
});
