/** What a verification finds, and what a switch requires. */
import { deepStrictEqual, rejects } from 'node:assert';
import { scaledDeadlines } from '../../../../../src/base/deadlines.ts';
import { StagedDeployment } from '../staged-deployment.ts';
import { ANN, type Cases, USERS } from './common.ts';

async function verified(schema: string, migration = 'SELECT 1'): Promise<StagedDeployment> {
  const staged = await StagedDeployment.create(schema, migration);
  deepStrictEqual(await staged.problems(), []);
  return staged;
}

export const SWITCHING_CASES: Cases = {
  async 'needs a verification, which a backfill without a map, an extra row and a new foreign key fail'() {
    const staged = await StagedDeployment.create(
      `${USERS}; INSERT INTO users VALUES (1, 'A'); CREATE TABLE tags (v); INSERT INTO tags VALUES ('a');
       CREATE TABLE posts (id INTEGER PRIMARY KEY, user); INSERT INTO posts VALUES (5, 9)`,
      `ALTER TABLE users ADD COLUMN login; UPDATE users SET login = lower(email);
       CREATE TABLE n (id INTEGER PRIMARY KEY, user REFERENCES users); INSERT INTO n VALUES (5, 9);
       DROP TABLE posts; ALTER TABLE n RENAME TO posts;
       DROP TABLE tags; CREATE TABLE tags (v); INSERT INTO tags VALUES ('b')`,
    );
    await staged.plain.green.commit('INSERT INTO posts VALUES (6, 1)');
    await rejects(staged.trySwitch(), /has not been verified/);
    deepStrictEqual((await staged.problems()).sort(), [
      "posts: 1 rows violate its foreign key to 'users', first the row with rowid = 5",
      'posts: it has 2 rows, but should have 1',
      'tags: some of its rows have other values than they should, and it has no key to name them by',
      "users: the row with id = 1 has login = 'a', but no map computes it, so it should be NULL",
    ]);
    await rejects(staged.trySwitch(), /failed its verification/);
  },

  async 'needs a lag of less than a second, times the deadline factor'() {
    const staged = await verified(USERS);
    const { read, plain, clock } = staged;
    const write = () => plain.write('INSERT INTO users DEFAULT VALUES');
    let stepMs = 1_000;
    staged.read = async (from, options) => {
      const state = await read(from, options);
      await write();
      clock.advance(stepMs);
      return state;
    };
    await write();
    await rejects(staged.trySwitch(), /lags by 1000 ms/);
    stepMs = 999;
    await staged.trySwitch();
    staged.timers.deadlines = scaledDeadlines(2);
    stepMs = 2_000;
    await rejects(staged.trySwitch(), /requires less than 2000 ms/);
  },

  async 'needs a current backup of green'() {
    const staged = await verified(USERS);
    staged.isBackupCurrent = false;
    await rejects(staged.trySwitch(), /backup of 'app-green' is not complete/);
  },

  async 'needs a green that still has its name'() {
    const staged = await verified(USERS);
    staged.hasGreenItsName = false;
    await rejects(staged.trySwitch(), /'app-green' was dropped/);
  },

  async 'checks an index before the freeze, and again for the writes that follow that check'() {
    const staged = await verified(
      ANN,
      `CREATE VIEW emails AS SELECT id, email FROM users;
       CREATE VIRTUAL TABLE search USING fts5(email, content = emails, content_rowid = id);
       INSERT INTO search (search) VALUES ('rebuild')`,
    );
    const stale = /'search': the index does not match the rows of 'emails'/;
    staged.beforeFreeze = () => staged.plain.write("UPDATE users SET email = 'b'");
    await rejects(staged.trySwitch(), stale);
    staged.beforeFreeze = async () => {};
    await rejects(staged.trySwitch(), stale);
    deepStrictEqual(staged.freezes, 1);
    await staged.plain.write("UPDATE users SET email = 'a'");
    await staged.trySwitch();
  },
};
