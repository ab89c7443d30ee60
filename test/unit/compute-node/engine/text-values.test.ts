/** SQLite stores any bytes as text. Clients get the stored text, or an error if it is not valid text. */
import { describe, expect, it } from 'vitest';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

describe('text that is not UTF-8', () => {
  it('fails the statement that would return it, and names the column', async () => {
    const h = await CoreHarness.create();
    const c = h.connect();
    h.ok(c, 'CREATE TABLE t (id INTEGER PRIMARY KEY, name)');
    h.ok(c, "INSERT INTO t (name) VALUES ('a\ufffdb'), (CAST(x'636166e9' AS TEXT))");
    expect(h.rows(c, 'SELECT name FROM t WHERE id = 1')).toEqual([['a\ufffdb']]);
    expect(h.errorOf(c, 'SELECT id, name FROM t')).toMatchObject({
      code: 'NOT_UTF8',
      message: 'column name has text that is not UTF-8',
      nextStep: expect.stringContaining('CAST(… AS BLOB)'),
    });
    expect(h.rows(c, 'SELECT CAST(name AS BLOB) FROM t WHERE id = 2')).toEqual([
      [Uint8Array.of(0x63, 0x61, 0x66, 0xe9)],
    ]);
  });

  it('rolls back the writes of a statement that returns it', async () => {
    const h = await CoreHarness.create();
    const c = h.connect();
    h.ok(c, 'CREATE TABLE t (a)');
    expect(h.errorOf(c, "INSERT INTO t VALUES (CAST(x'ff' AS TEXT)) RETURNING a")).toMatchObject({
      code: 'NOT_UTF8',
    });
    expect(h.rows(c, 'SELECT count(*) FROM t')).toEqual([[0n]]);
  });

  it('is shown where it is only an emoji that was cut in two', async () => {
    const h = await CoreHarness.create();
    const c = h.connect();
    expect(h.rows(c, "SELECT CAST(x'61eda0bd' AS TEXT)")).toEqual([['a\ufffd']]);
    expect(h.errorOf(c, "SELECT CAST(x'eda0bdedb880' AS TEXT)")).toMatchObject({ code: 'NOT_UTF8' });
  });
});
