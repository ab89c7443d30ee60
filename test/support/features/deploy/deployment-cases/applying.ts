/** What the follow loop and the applier write to the standby, and where they halt. */
import { deepStrictEqual, rejects } from 'node:assert';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { StagedDeployment } from '../staged-deployment.ts';
import { ANN, type Cases, following, UNIQUE_EMAIL, USERS } from './common.ts';

const TWO = `${ANN}; INSERT INTO users VALUES (2, 'b')`;

export const APPLYING_CASES: Cases = {
  async 'halts at a row that breaks a new constraint, names it, and loses nothing of that step'() {
    const deployment = await following(ANN, UNIQUE_EMAIL);
    await deployment.write("INSERT INTO users VALUES (2, 'b'), (3, 'a')");
    await rejects(deployment.catchUp(), /table 'users' with id = 3 .*UNIQUE constraint failed/);
    await deployment.write("UPDATE users SET email = 'c' WHERE id = 3");
    await deployment.move();
    deepStrictEqual(await deployment.rows('SELECT * FROM users'), ['1|a', '2|b', '3|c']);
  },

  async "halts at a schema change, a write to green's own table and a missing row, until a backtrack undoes it"() {
    const deployment = await following(
      `${TWO}; CREATE TABLE versions (v)`,
      'INSERT INTO versions VALUES (2); DELETE FROM users WHERE id = 2',
      { own: ['versions'] },
    );
    const { lsn } = deployment.blue.end;
    for (const [script, reason] of [
      ['CREATE INDEX late ON users (email)', /index 'late' was created/],
      ['INSERT INTO versions VALUES (3)', /'versions' is green's own/],
      ['DELETE FROM users WHERE id = 2', /id = 2 matches 0 rows/],
    ] as const) {
      await deployment.write("INSERT INTO users VALUES (3, 'undone')", script);
      await rejects(deployment.catchUp(), reason);
      deployment.blue.backtrack(lsn);
    }
    deepStrictEqual((await deployment.verify()).problems, [
      { table: 'users', message: 'the row with id = 2 is missing' },
    ]);
  },

  async 'takes an unlimited step only to get past a row that was repaired later'() {
    const staged = await StagedDeployment.create(USERS, UNIQUE_EMAIL);
    const { blue } = staged.plain;
    await blue.commit("INSERT INTO users VALUES (1, 'a'), (2, 'a')");
    const broken = blue.end;
    await blue.commit("UPDATE users SET email = 'b' WHERE id = 2");
    const limits: boolean[] = [];
    staged.read = async (from, options) => {
      if (limits.push(options.isLimited) === 1)
        throw new TidemarkError('TOO_LARGE', 'no row caused this halt');
      return blue.readChanges(from, options, options.isLimited ? broken : blue.end);
    };
    await rejects(staged.problems(), /no row caused this halt/);
    deepStrictEqual([await staged.problems(), limits], [[], [true, true, false]]);
  },

  async 'renews its hold on the history during a long step, unless it has halted'() {
    const staged = await StagedDeployment.create(ANN, UNIQUE_EMAIL);
    const { blue } = staged.plain;
    await staged.problems();
    const cursor = blue.end.lsn;
    const repeating = new Set<() => void>();
    staged.timers.every = (_ms, work) => {
      repeating.add(work);
      return { cancel: () => void repeating.delete(work) };
    };
    staged.read = (from, options) => {
      for (const work of repeating) work();
      return blue.readChanges(from, options);
    };
    await blue.commit("INSERT INTO users VALUES (2, 'a')");
    const holdsOfAFailedStep = async (): Promise<number[]> => {
      staged.holds.length = 0;
      await rejects(staged.problems(), /UNIQUE constraint failed/);
      return [...new Set(staged.holds)];
    };
    deepStrictEqual(
      [await holdsOfAFailedStep(), await holdsOfAFailedStep(), repeating.size],
      [[cursor], [], 0],
    );
  },

  async "keeps green's own values in rows that swap unique values, and gives none to a new row with an old key"() {
    const deployment = await following(
      `${TWO}; INSERT INTO users VALUES (3, 'c'); ${UNIQUE_EMAIL}`,
      "ALTER TABLE users RENAME email TO mail; ALTER TABLE users ADD role DEFAULT 'member'",
    );
    await deployment.move();
    await deployment.write("UPDATE users SET mail = upper(mail), role = 'admin'");
    await deployment.move();
    await deployment.write(
      'DELETE FROM users WHERE id = 3',
      "INSERT INTO users (email) VALUES ('d')",
      "UPDATE users SET email = 'x' WHERE id = 1",
      "UPDATE users SET email = 'A' WHERE id = 2",
      "UPDATE users SET email = 'B' WHERE id = 1",
    );
    await deployment.move();
    deepStrictEqual(await deployment.rows('SELECT * FROM users'), ['1|B|admin', '2|A|admin', '3|d|member']);
  },

  async 'does not let green reuse an AUTOINCREMENT key whose row is gone'() {
    const staged = await StagedDeployment.create(
      'CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT)',
      'SELECT 1',
    );
    deepStrictEqual(await staged.problems(), []);
    await staged.plain.write('INSERT INTO t VALUES (7); DELETE FROM t');
    await staged.trySwitch();
    deepStrictEqual(await staged.plain.rows('SELECT seq FROM sqlite_sequence', 'green'), ['7']);
  },

  async "halts rather than give a deleted row's children in green's own table to a new row"() {
    const deployment = await following(
      TWO,
      'CREATE TABLE rights (user REFERENCES users); INSERT INTO rights VALUES (2)',
      { own: ['rights'] },
    );
    await deployment.write('DELETE FROM users WHERE id = 2', "INSERT INTO users (email) VALUES ('eve')");
    await rejects(deployment.catchUp(), /'rights' with user = 2 would violate its foreign key/);
  },

  async 'halts at a row that violates a new foreign key'() {
    const deployment = await following(
      `${USERS}; CREATE TABLE posts (id INTEGER PRIMARY KEY, user)`,
      'DROP TABLE posts; CREATE TABLE posts (id INTEGER PRIMARY KEY, user REFERENCES users)',
    );
    await deployment.write('INSERT INTO posts VALUES (1, 9)');
    await rejects(deployment.catchUp(), /'posts' with user = 9 would violate its foreign key/);
  },
};
