/** Checks the findings about what triggers compute from masked columns, which no search for the values can find. */
import { expect, it } from 'vitest';
import { mask } from '../../../../support/engine/masked-file.ts';

const SCHEMA = `CREATE TABLE users(id INTEGER PRIMARY KEY, email, card, pin, extra);
  CREATE TABLE log(id INTEGER PRIMARY KEY, v, kind DEFAULT 'change', at DEFAULT CURRENT_TIMESTAMP);`;
const ROWS = `INSERT INTO users(email, card, pin) VALUES ('ann.lee@mail.test', '4111222233334444', 47),
  ('bob.ray@mail.test', '5500666677778888', 58), ('cy.fox@mail.test', '3400111199990000', 69)`;
const HIDE = "UPDATE users SET email = 'user' || id || '@example.com', card = NULL, pin = 0;";
const on = (event: string, body: string, name = 't') => `CREATE TRIGGER ${name} ${event} BEGIN ${body}; END;`;
const UPDATE = 'AFTER UPDATE ON users';
const INSERT = 'AFTER INSERT ON users';
const logging = (what: string, event = UPDATE, name = 't') =>
  on(event, `INSERT INTO log(v) SELECT ${what}`, name);
const PREFIX = 'substr(old.card, 1, 12)';

it.each([
  [logging(PREFIX), HIDE, 'log (v)'],
  [logging("replace(old.email, '@', ' at ')"), HIDE, 'log (v)'],
  [logging("substr(old.email, 1, instr(old.email, '@') - 1)"), HIDE, 'log (v)'],
  [logging('old.card % 999983'), HIDE, 'log (v)'],
  [logging(`new.email || ' ' || ${PREFIX}`), HIDE, 'log (v)'],
  [logging('old.pin WHERE old.id = 2'), HIDE, 'log (v)'],
  [logging(PREFIX, 'AFTER DELETE ON users'), 'DELETE FROM users', 'log (v)'],
  [logging('substr(new.card, 5)', INSERT), `DROP TRIGGER t; ${HIDE}`, 'log (v)'],
  [logging(PREFIX), `DELETE FROM log; UPDATE log SET v = NULL; ${HIDE}`, 'log (v)'],
  [logging(PREFIX), `${HIDE} UPDATE log SET kind = 'hidden'`, 'log (v)'],
  [logging(PREFIX), `${HIDE} UPDATE log SET v = NULL WHERE id = 1`, 'log (v)'],
  [logging(PREFIX), `${HIDE} ALTER TABLE log RENAME TO past`, 'past (v)'],
  [
    on(UPDATE, `UPDATE users SET extra = ${PREFIX} WHERE id = new.id`),
    'UPDATE users SET card = NULL, extra = NULL',
    'users (extra)',
  ],
  ['', logging(PREFIX) + HIDE, 'log (v)'],
  [on(UPDATE, `UPDATE users SET extra = ${PREFIX} WHERE id = new.id`), HIDE, 'users (extra)'],
  [
    `CREATE VIEW w AS SELECT substr(card, 3) FROM users; ${logging('* FROM w', 'BEFORE UPDATE ON users')}`,
    HIDE,
    'log (v)',
  ],
  [
    `CREATE VIEW w AS SELECT 1 AS v; ${logging('new.v', 'INSTEAD OF INSERT ON w', 'u')}
    ${on(UPDATE, `INSERT INTO w VALUES (${PREFIX})`)}`,
    HIDE,
    'log (v)',
  ],
  [`CREATE VIRTUAL TABLE f USING fts5(v); ${on(UPDATE, `INSERT INTO f VALUES (${PREFIX})`)}`, HIDE, 'f (v)'],
])('is refused for: %s %s', async (triggers, sql, place) => {
  const { findings } = await mask(SCHEMA + triggers + ROWS, sql);
  expect(findings).toEqual([expect.stringContaining(`table ${place} may have values that trigger`)]);
});

it.each([
  [logging(PREFIX), `${HIDE} DELETE FROM log`],
  [logging(PREFIX), `${HIDE} UPDATE log SET v = 'hidden'`],
  [logging(PREFIX), `DROP TRIGGER t; ${HIDE}`],
  [logging(PREFIX), 'UPDATE users SET email = NULL'],
  [on(UPDATE, 'UPDATE users SET email = lower(new.email) WHERE id = new.id'), HIDE],
  [logging('old.id', 'AFTER DELETE ON users'), 'DELETE FROM users'],
  [logging("'changed ' || old.id", `${UPDATE} WHEN old.email <> new.email`), HIDE],
  [logging("json_object('to', upper(new.email), 'card', new.card)"), HIDE],
  [logging('new.email', INSERT, 'u') + on(UPDATE, 'UPDATE log SET v = new.email WHERE v = old.email'), HIDE],
  [
    on(`${UPDATE} WHEN old.email <> new.email`, 'UPDATE users SET extra = unixepoch() WHERE id = new.id'),
    HIDE,
  ],
  [on(UPDATE, 'UPDATE users SET extra = upper(new.email) WHERE id = new.id'), HIDE],
  [logging(PREFIX), `${HIDE} UPDATE log SET v = random()`],
  [logging(PREFIX), `${HIDE} UPDATE log SET v = NULL WHERE id = 1; UPDATE log SET v = 'hidden' WHERE id > 1`],
  [`INSERT INTO log(v) VALUES (1000); ${on(UPDATE, 'UPDATE log SET v = v + new.pin - old.pin')}`, HIDE],
  [
    `CREATE VIRTUAL TABLE f USING fts5(v); ${on(INSERT, 'INSERT INTO f VALUES (new.email)', 'u')}
    ${on(UPDATE, 'DELETE FROM f WHERE v = old.email; INSERT INTO f VALUES (new.email)')}`,
    HIDE,
  ],
  [
    `CREATE VIRTUAL TABLE f USING fts5(email, content=users); ${on(INSERT, 'INSERT INTO f(rowid, email) VALUES (new.id, new.email)', 'u')}
    ${on(UPDATE, "INSERT INTO f(f, rowid, email) VALUES ('delete', old.id, old.email), (NULL, new.id, new.email)")}`,
    HIDE,
  ],
])('accepts: %s %s', async (triggers, sql) => {
  expect((await mask(SCHEMA + triggers + ROWS, sql)).findings).toEqual([]);
});
