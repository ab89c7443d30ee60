/** FTS5 checks an index against the list of segments that its connection has read last, which may be outdated. */
import { expect, it } from 'vitest';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

async function searchedBeforeWrites() {
  const h = await CoreHarness.create();
  const [reader, writer] = [h.connect(), h.connect()];
  h.ok(writer, 'CREATE VIRTUAL TABLE search USING fts5 (words)', "INSERT INTO search VALUES ('first')");
  // The setting keeps one SQLite connection for the reader.
  h.ok(reader, 'PRAGMA recursive_triggers = ON', 'BEGIN', "SELECT * FROM search('first')");
  for (let i = 0; i < 40; i++) h.ok(writer, `INSERT INTO search VALUES ('word${i}')`);
  h.ok(reader, 'COMMIT');
  return { h, reader, writer };
}

it.each([
  [[], 'PRAGMA integrity_check'],
  [[], 'pragma main.QUICK_CHECK'],
  [[], 'SELECT * FROM pragma_integrity_check'],
  [['BEGIN', 'SELECT count(*) FROM sqlite_schema'], 'PRAGMA integrity_check(search)'],
])('finds a full-text index intact that others have changed: %j, %s', async (before, check) => {
  const { h, reader } = await searchedBeforeWrites();
  h.ok(reader, ...before);
  expect(h.rows(reader, check)).toEqual([['ok']]);
});

it('keeps the terms that a transaction has not written yet', async () => {
  const { h, writer } = await searchedBeforeWrites();
  h.ok(writer, 'BEGIN', "INSERT INTO search VALUES ('pending')");
  expect(h.rows(writer, 'PRAGMA integrity_check')).toEqual([['ok']]);
  h.ok(writer, "INSERT INTO search VALUES ('pending too')", 'COMMIT');
  expect(h.rows(writer, "SELECT count(*) FROM search('pending')")).toEqual([[2n]]);
  expect(h.rows(writer, 'PRAGMA integrity_check')).toEqual([['ok']]);
});
