/** What the history of a schema proves about columns and rowids, and what it leaves open. */
import { describe, expect, it } from 'vitest';
import {
  type Declarations,
  NO_DECLARATIONS,
} from '../../../../../compute-node/features/diff/identity/declarations.ts';
import { identifyTables, openQuestion } from '../../../../../compute-node/features/diff/identity/identify.ts';
import { readSchema } from '../../../../../compute-node/features/diff/schema.ts';
import { Snapshot } from '../../../../support/features/diff/diff-database.ts';
import { databaseFrom } from '../../../../support/features/diff/plain-merge.ts';
import { historyOf } from '../../../../support/features/diff/schema-history.ts';

const TABLE = 'CREATE TABLE t (id INTEGER PRIMARY KEY, a TEXT, b TEXT)';
const FILLED = `${TABLE}; INSERT INTO t VALUES (1, 'a1', 'b1'), (2, 'a2', 'b2')`;
const EMPTY_B = `${FILLED}; UPDATE t SET b = NULL`;
/** Two statements that leave no trace, so that counting proves nothing. */
const NOISE = 'CREATE VIEW noise AS SELECT 1; DROP VIEW noise';
const rebuild = (columns: string, select = '*'): string =>
  `CREATE TABLE n (${columns}); INSERT INTO n SELECT ${select} FROM t; DROP TABLE t; ALTER TABLE n RENAME TO t`;

async function identify(
  base: string,
  commits: string[],
  declared: Partial<Declarations> = {},
  isBackward = false,
) {
  const database = await databaseFrom(null, base);
  const states = [database.bytes()];
  for (const sql of commits) {
    database.run(sql);
    states.push(database.bytes());
  }
  database.close();
  const [first, last] = await Promise.all(
    [states[0], states.at(-1)].map(async (bytes) => {
      const side = await Snapshot.of(bytes as Uint8Array, database.lib);
      return { side, schema: await readSchema(side) };
    }),
  );
  const history = { ...historyOf(states), direction: isBackward ? 'backward' : 'forward' } as const;
  const [before, after] = isBackward ? [last!, first!] : [first!, last!];
  return (await identifyTables(history, before, after, { ...NO_DECLARATIONS, ...declared })).get('t')!;
}

/** Lists the columns that did not simply stay, with `-` for dropped. */
async function fates(...args: Parameters<typeof identify>): Promise<string> {
  return [...(await identify(...args)).columns]
    .map(([old, all]) => [
      old,
      all
        .map((fate) => fate ?? '-')
        .sort()
        .join('|'),
    ])
    .filter(([old, all]) => old !== all)
    .map((pair) => pair.join('>'))
    .join(' ');
}

describe('columns', () => {
  it.each([
    ['one statement, in an empty table', TABLE, ['ALTER TABLE t RENAME b TO c'], 'b>c'],
    ['one statement beside an update', FILLED, ["ALTER TABLE t RENAME b TO c; UPDATE t SET c = 'x'"], 'b>c'],
    [
      'a counted commit',
      TABLE,
      ['ALTER TABLE t RENAME b TO c; CREATE TABLE u (x); CREATE INDEX i ON t (c)'],
      'b>c',
    ],
    ['unchanged pages', FILLED, [`ALTER TABLE t RENAME b TO c; ${NOISE}`], 'b>c'],
    ['unchanged pages before an empty column', EMPTY_B, [`ALTER TABLE t RENAME a TO c; ${NOISE}`], 'a>c'],
    [
      'a rename before a rebuild',
      FILLED,
      ['ALTER TABLE t RENAME b TO c', rebuild('id, c, a', 'id, c, a')],
      'b>c',
    ],
    ['a drop and an add', EMPTY_B, ['ALTER TABLE t DROP b', 'ALTER TABLE t ADD c TEXT'], 'b>-'],
    ['a name that is reused', TABLE, ['ALTER TABLE t RENAME b TO c', 'ALTER TABLE t ADD b TEXT'], 'b>c'],
    [
      'a column that is dropped and added again',
      FILLED,
      ['ALTER TABLE t DROP b', 'ALTER TABLE t ADD b TEXT'],
      'b>-',
    ],
    [
      'a rebuild that adds a column in the middle',
      TABLE,
      [rebuild('id, n TEXT, a TEXT, b TEXT', 'id, 0, a, b')],
      '',
    ],
    ['a rebuild in four commits', FILLED, rebuild('id, b, a', 'id, b, a').split(';'), ''],
  ])('are identified by %s', async (_, base, commits, expected) => {
    expect(await fates(base, commits)).toBe(expected);
  });

  it.each([
    [
      'an add and a drop that change no page',
      EMPTY_B,
      ['ALTER TABLE t ADD c TEXT; ALTER TABLE t DROP b'],
      'b>-|c',
    ],
    ['equal values after a rebuild', FILLED, [rebuild('id INTEGER PRIMARY KEY, a, c')], 'b>-|c'],
    [
      'a copy before a drop',
      FILLED,
      ['ALTER TABLE t ADD c', 'UPDATE t SET c = b', 'ALTER TABLE t DROP b'],
      'b>-|c',
    ],
    [
      'a rename to the name of a dropped column',
      FILLED,
      [`ALTER TABLE t DROP b; ALTER TABLE t RENAME a TO b`],
      'a>-|b b>-|b',
    ],
    [
      'the same with an empty column',
      EMPTY_B,
      [`ALTER TABLE t DROP a; ALTER TABLE t RENAME b TO a`],
      'a>-|a b>-|a',
    ],
    ['a column that was emptied', FILLED, ['ALTER TABLE t DROP b; ALTER TABLE t ADD b TEXT'], 'b>-|b'],
    [
      'a new definition of an empty column',
      EMPTY_B,
      ['ALTER TABLE t DROP b; ALTER TABLE t ADD b INT'],
      'b>-|b',
    ],
    [
      'a new definition of a column that no row stores',
      `${FILLED}; ALTER TABLE t ADD c TEXT DEFAULT ''`,
      ['ALTER TABLE t DROP c; ALTER TABLE t ADD c INT DEFAULT 1'],
      'c>-|c',
    ],
    [
      'a column that was added again and given its old values',
      FILLED,
      [`ALTER TABLE t DROP a; ALTER TABLE t ADD a TEXT; UPDATE t SET a = 'a' || id; ${NOISE}`],
      'a>-|a',
    ],
    ['exchanged values', FILLED, [rebuild('id INTEGER PRIMARY KEY, a, b', 'id, b, a')], 'a>a|b b>a|b'],
    [
      'a reused name beside a rebuild',
      EMPTY_B,
      [
        `ALTER TABLE t RENAME b TO c; ALTER TABLE t ADD b TEXT; ${rebuild('id INTEGER PRIMARY KEY, a TEXT, c TEXT, b TEXT')}`,
      ],
      'b>b|c',
    ],
    [
      'an empty table that was created again',
      TABLE,
      [`DROP TABLE t; ${TABLE.replace('a TEXT, b', 'c TEXT, d')}`],
      'a>-|c|d b>-|c|d',
    ],
  ])('stay open after %s', async (_, base, commits, expected) => {
    expect(await fates(base, commits)).toBe(expected);
  });

  it('are identified backwards, for an undo', async () => {
    expect(await fates(FILLED, ['ALTER TABLE t RENAME b TO c', 'ALTER TABLE t ADD d'], {}, true)).toBe(
      'c>b d>-',
    );
  });

  it('follow declarations, which also settle the other columns', async () => {
    const commits = [rebuild('id INTEGER PRIMARY KEY, a, b', 'id, b, a')];
    expect(await fates(FILLED, commits, { renames: ['T.A=B'] })).toBe('a>b b>a');
    expect(await fates(FILLED, [rebuild('id, a, c')], { drops: ['t.b'] })).toBe('b>-');
  });

  it.each([
    [{ renames: ['t.x=c'] }, /does not name one column/],
    [{ renames: ['t.b'] }, /does not name one column/],
    [{ renames: ['t.b=x'] }, /none of the table's columns \(id, a, c\)/],
    [{ renames: ['t.b=a'] }, /continues 'a'/],
    [{ renames: ['t.b=c'], drops: ['t.b'] }, /contradicts --drop t.b/],
    [{ renames: ['t.b=c', 't.a=c'] }, /contradicts/],
  ])('refuse the declaration %j', async (declared, message) => {
    await expect(identify(FILLED, [rebuild('id, a, c')], declared)).rejects.toThrow(message);
  });

  it('are asked about with an option for each reading', () => {
    expect(openQuestion('my users', 'mail', ['email', null])).toEqual({
      message: "column 'mail' of table 'my users' was either dropped or renamed to 'email'",
      nextStep:
        "Pass --drop 'my users.mail' if it was dropped, or --rename 'my users.mail=email' if it was renamed to 'email'.",
    });
  });
});

describe('rowids', () => {
  const BASE = "CREATE TABLE t (a, b); INSERT INTO t (rowid, a) VALUES (5, 'x'), (7, 'y')";
  const RECREATE =
    'CREATE TEMP TABLE c AS SELECT * FROM t; DROP TABLE t; CREATE TABLE t (a, b); INSERT INTO t SELECT * FROM c';

  it.each([
    [['DELETE FROM t WHERE rowid = 5'], true],
    [["ALTER TABLE t DROP b; INSERT INTO t VALUES ('z')"], true],
    [['CREATE INDEX i ON t (a); UPDATE t SET b = 1'], true],
    [[NOISE, 'UPDATE t SET b = 1'], true],
    [['VACUUM'], false],
    [[RECREATE], false],
    [[rebuild('a, b'), rebuild('a, b')], false],
    [rebuild('a, b').split(';'), false],
  ])('after %j are proven to be kept: %s', async (commits, expected) => {
    expect((await identify(BASE, commits)).keepsRowids).toBe(expected);
  });

  it('belong to another table once the original has been moved aside', async () => {
    const archive = ['ALTER TABLE t RENAME TO old', 'CREATE TABLE t (a, b)'];
    expect((await identify(BASE, archive)).movedTo).toBe('old');
    expect((await identify(BASE, [archive.join(';')])).movedTo).toBe('old');
    expect((await identify(BASE, [...archive, 'DROP TABLE old'])).movedTo).toBe(null);
  });
});
