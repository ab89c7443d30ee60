/** What `follow` refuses, and what it derives from a migration. */
import { deepStrictEqual, match, rejects } from 'node:assert';
import { PlainDeployment } from '../plain-deployment.ts';
import { ANN, type Cases, following, USERS } from './common.ts';

function logsTo(table: string): string {
  return `CREATE TRIGGER logs AFTER INSERT ON users BEGIN INSERT INTO ${table} VALUES (new.id); END`;
}

export const PLANNING_CASES: Cases = {
  async 'refuses a map that is no function of one row'() {
    const deployment = await PlainDeployment.create(
      `${USERS}; CREATE TABLE bare (v)`,
      'ALTER TABLE users ADD x',
    );
    for (const [users, reason] of [
      ['SELECT users.* FROM users JOIN bare', /joins tables/],
      ['SELECT *, (SELECT v FROM bare) AS x FROM users', /has a subquery/],
      ['SELECT *, max(id) AS x FROM users', /aggregates rows/],
      ['SELECT *, changes() AS x FROM users', /not deterministic/],
      ['SELECT *, random() AS id FROM users', /not deterministic/],
      ["SELECT id, date('now') AS email FROM users", /not deterministic/],
      ['SELECT *, CURRENT_DATE-id AS email FROM users', /not deterministic/],
      ['SELECT * FROM users WHERE id < unixepoch()', /not deterministic/],
      ['SELECT *, random() AS x FROM users WHERE x > 0', /not deterministic/],
      [`SELECT *, '${'x'.repeat(140_000)}' AS x FROM users`, /exceed 128 KiB/],
      ['SELECT *, 1 AS y FROM users', /computes 'y'/],
      ['SELECT email FROM users', /primary key/],
      ['SELECT missing FROM users', /no such column/],
    ] as const)
      await rejects(deployment.follow({ maps: { users } }), reason);
  },

  async 'refuses a migration after which green may miss writes'() {
    for (const [migration, reason] of [
      [`CREATE TABLE log (v); ${logsTo('log')}`, /trigger 'logs' writes to 'log'/],
      ['ALTER TABLE users RENAME TO people', /may be a renamed table/],
      [
        'BEGIN; CREATE TABLE n (w); DROP TABLE bare; ALTER TABLE n RENAME TO bare; COMMIT',
        /'v' of table 'bare' was either dropped or renamed to 'w'/,
      ],
    ] as const)
      await rejects(following(`${USERS}; CREATE TABLE bare (v)`, migration), reason);
  },

  async 'refuses a new table that would miss the writes to a dropped column, or those of a trigger'() {
    const deployment = await PlainDeployment.create(
      `${ANN}; CREATE TABLE log (id); ${logsTo('log')}`,
      `CREATE TABLE emails (id INTEGER PRIMARY KEY, email); INSERT INTO emails SELECT * FROM users;
       ALTER TABLE users DROP COLUMN email`,
    );
    await rejects(deployment.follow(), /new table 'emails' and lacks column 'email'/);
    const maps = { emails: 'SELECT * FROM users' };
    await deployment.green.commit(`CREATE TABLE new_log (id); DROP TRIGGER logs; ${logsTo('new_log')}`);
    await rejects(deployment.follow({ maps }), /trigger 'logs' writes to 'new_log'/);
    await deployment.green.commit('DROP TRIGGER logs; DROP TABLE new_log');
    await deployment.follow({ maps });
    await deployment.write("INSERT INTO users VALUES (2, 'b')");
    await deployment.move();
    deepStrictEqual(await deployment.rows('SELECT email FROM emails'), ['a', 'b']);
  },

  async 'does not promise to keep the writes to a table that was split in two'() {
    const deployment = await PlainDeployment.create(USERS, USERS.replace('users', 'anonymous'));
    const maps = {
      users: 'SELECT * FROM users WHERE email NOT NULL',
      anonymous: 'SELECT * FROM users WHERE email IS NULL',
    };
    const { rollback } = await deployment.follow({ maps });
    deepStrictEqual(rollback.keepsWrites, false);
    match(rollback.reason ?? '', /only in 'anonymous'/);
  },

  async 'copies no rowids to a table that was rebuilt with others'() {
    const deployment = await following(
      "CREATE TABLE t (v); INSERT INTO t (rowid, v) VALUES (2, 'a'), (3, 'b')",
      'CREATE TABLE n (v); INSERT INTO n SELECT v FROM t; DROP TABLE t; ALTER TABLE n RENAME TO t',
    );
    await deployment.write("DELETE FROM t WHERE v = 'a'");
    await deployment.move();
    deepStrictEqual(await deployment.rows('SELECT v FROM t'), ['b']);
  },

  async 'copies no shadow tables that the migration has changed'() {
    const deployment = await following(
      "CREATE VIRTUAL TABLE search USING fts5(v); INSERT INTO search VALUES ('a'); INSERT INTO search VALUES ('b')",
      "INSERT INTO search (search) VALUES ('optimize')",
    );
    await deployment.write("INSERT INTO search VALUES ('c')");
    deepStrictEqual((await deployment.verify()).problems, []);
    await deployment.move();
    deepStrictEqual(await deployment.rows("SELECT v FROM search('a OR b OR c')"), ['a', 'b', 'c']);
  },
};
