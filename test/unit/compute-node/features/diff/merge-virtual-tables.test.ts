/** Merges keep full-text indexes and R-trees in step with the rows, or refuse. */
import { describe, expect, it } from 'vitest';
import type { Branches } from '../../../../support/features/diff/plain-merge.ts';
import { branchesAsIs, expectRejected, lines } from './merge-cases.ts';

const TABLE =
  "CREATE TABLE t (id TEXT PRIMARY KEY, body, note); INSERT INTO t (id, body) VALUES ('a', 'apple'), ('b', 'berry')";
const index = (options: string, when = ''): string => `
  CREATE VIRTUAL TABLE f USING fts5(body${options}); INSERT INTO f (rowid, body) SELECT rowid, body FROM t;
  CREATE TRIGGER i AFTER INSERT ON t ${when} BEGIN INSERT INTO f (rowid, body) VALUES (new.rowid, new.body); END;
  CREATE TRIGGER d BEFORE DELETE ON t BEGIN DELETE FROM f WHERE rowid = old.rowid; END`;
const EXTERNAL = index(", content = 't'");
const add = (word: string): string => `INSERT INTO t (id, body) VALUES ('${word[0]}', '${word}')`;
const WITH_GAP = `${add('elder')}; ${add('grape')}; ${add('fig')}; DELETE FROM t WHERE id = 'e'`;

/** Expects a search for each row's word to find just that row. */
function expectSoundIndex(branches: Branches, words: string[]): void {
  branches.target.run("INSERT INTO f (f, rank) VALUES ('integrity-check', 1)");
  expect(lines(branches, 'SELECT body FROM t ORDER BY 1')).toEqual(words);
  for (const word of words)
    expect(lines(branches, `SELECT t.body FROM f('${word}') JOIN t ON t.rowid = f.rowid`)).toEqual([word]);
}

describe.each([
  ['external content', EXTERNAL],
  ['its own content', index('')],
])('a full-text index with %s', (_, create) => {
  it.each([
    ['existing', `${TABLE}; ${create}`, WITH_GAP],
    ['new', TABLE, `${create}; ${WITH_GAP}`],
  ])('that is %s still finds the rows of a table with a text key', async (_, base, source) => {
    const branches = await branchesAsIs(base, source);
    for (const _round of [1, 2]) {
      expect(await branches.merge()).toMatchObject({ applied: true, conflicts: [] });
      expectSoundIndex(branches, ['apple', 'berry', 'fig', 'grape']);
    }
  });

  it('follows a row that only moved to another rowid', async () => {
    const branches = await branchesAsIs(
      `${TABLE}; ${create}`,
      `DELETE FROM t WHERE id = 'a'; ${add('apple')}`,
    );
    expect(await branches.merge()).toMatchObject({ applied: true });
    expectSoundIndex(branches, ['apple', 'berry']);
  });

  it('follows a row whose key changed while the index did not', async () => {
    const branches = await branchesAsIs(`${TABLE}; ${create}`, "UPDATE t SET id = 'z' WHERE id = 'a'");
    expect(await branches.merge()).toMatchObject({ applied: true });
    expectSoundIndex(branches, ['apple', 'berry']);
  });

  it('is dropped although the other side has written to it', async () => {
    const drop = 'DROP TRIGGER i; DROP TRIGGER d; DROP TABLE f';
    for (const [source, target] of [
      [drop, add('fig')],
      [add('fig'), drop],
    ] as const) {
      const branches = await branchesAsIs(`${TABLE}; ${create}`, source, target);
      expect(await branches.merge()).toMatchObject({ applied: true });
      expect(lines(branches, "SELECT name FROM sqlite_schema WHERE type = 'table'")).toEqual(['t']);
    }
  });
});

describe.each([
  ['both sides wrote to', (create: string) => [`${TABLE}; ${create}`, WITH_GAP, add('cherry')]],
  [
    'the source created beside the target’s writes',
    (create: string) => [TABLE, `${create}; ${WITH_GAP}`, add('cherry')],
  ],
  [
    'the target created beside the source’s writes',
    (create: string) => [TABLE, WITH_GAP, `${create}; ${add('cherry')}`],
  ],
])('an index that %s', (_, scripts) => {
  const branch = (create: string) => branchesAsIs(...(scripts(create) as [string, string, string]));

  it('is rebuilt from its content table', async () => {
    const branches = await branch(EXTERNAL);
    expect(await branches.merge()).toMatchObject({ applied: true });
    expectSoundIndex(branches, ['apple', 'berry', 'cherry', 'fig', 'grape']);
  });

  it('is refused if it may leave rows out', async () => {
    await expectRejected(await branch(index(", content = 't'", 'WHEN new.note IS NULL')), /only some rows/);
  });

  it('is refused if it has no content', async () => {
    await expectRejected(
      await branch(index(", content = '', contentless_delete = 1")),
      /would not match the merged rows/,
    );
  });
});

it('indexes a row that a policy inserts again', async () => {
  const branches = await branchesAsIs(
    `${TABLE}; ${EXTERNAL}`,
    'UPDATE t SET note = 1',
    "DELETE FROM t WHERE id = 'a'",
  );
  expect(await branches.merge('theirs')).toMatchObject({ applied: true });
  expectSoundIndex(branches, ['apple', 'berry']);
});

it('keeps the rowids in an index that the application fills, if the target has used them too', async () => {
  const source = `${add('fig')}; INSERT INTO f (rowid, body) VALUES (last_insert_rowid(), 'fig')`;
  const branches = await branchesAsIs(
    `${TABLE}; CREATE VIRTUAL TABLE f USING fts5(body, content = '')`,
    source,
    add('grape'),
  );
  expect(await branches.merge()).toMatchObject({ applied: true });
  expect(lines(branches, "SELECT t.body FROM f('fig') JOIN t ON t.rowid = f.rowid")).toEqual(['fig']);
  expect(lines(branches, 'SELECT id FROM t ORDER BY 1')).toEqual(['a', 'b', 'f', 'g']);
});

describe('an R-tree that the application fills', () => {
  const CREATE = 'CREATE VIRTUAL TABLE r USING rtree(id, x0, x1); INSERT INTO r VALUES (1, 0, 1), (2, 5, 6)';

  it('is created with its rows', async () => {
    const branches = await branchesAsIs(TABLE, CREATE, add('fig'));
    expect(await branches.merge()).toMatchObject({ applied: true, schema: [{ kind: 'created', name: 'r' }] });
    expect(lines(branches, "SELECT id, rtreecheck('r') FROM r WHERE x0 > 2")).toEqual(['2|ok']);
  });

  it('is not dropped with the other side’s writes', async () => {
    const [base, write] = [`${TABLE}; ${CREATE}`, 'INSERT INTO r VALUES (3, 0, 9)'];
    await expectRejected(await branchesAsIs(base, 'DROP TABLE r', write), /dropped/);
    await expectRejected(await branchesAsIs(base, write, 'DROP TABLE r'), /dropped/);
  });
});
