/** Definitions that call a model, on a node that declares none. */
import { beforeEach, expect, it } from 'vitest';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';

let h: CoreHarness;
let c: number;
beforeEach(async () => {
  h = await CoreHarness.create();
  c = h.connect();
  h.ok(c, 'CREATE TABLE note (body, v)');
});

it.each([
  "CREATE TRIGGER fill AFTER INSERT ON note BEGIN UPDATE note SET v = model_embed('m', new.body); END",
  `CREATE TRIGGER fill BEFORE INSERT ON note WHEN "MODEL_COMPLETE" /* */ ('m', 'x') BEGIN SELECT 1; END`,
  "CREATE VIEW fill AS SELECT 1-model_complete('m', body) FROM note",
  "CREATE TABLE fill (a DEFAULT (model_complete('m', 'x')))",
  "ALTER TABLE note ADD COLUMN fill DEFAULT (model_complete('m', 'x'))",
])('refuses %s', (sql) => {
  expect(h.script(c, sql)?.message).toMatch(/the definition of a \w+ cannot call a model/);
  expect(h.rows(c, "SELECT name FROM sqlite_schema WHERE sql LIKE '%fill%'")).toEqual([]);
  h.ok(c, "INSERT INTO note(body) VALUES ('a')");
});

it('accepts the names of the functions as text and as names of other objects', () => {
  h.ok(
    c,
    "CREATE TABLE model_embed (model_complete DEFAULT 'model_embed(1)', id model_embed(8) REFERENCES model_embed (id))",
    'CREATE TRIGGER g AFTER INSERT ON note BEGIN INSERT INTO model_embed (id) VALUES (1); /* model_embed() */ END',
  );
  expect(h.rows(c, 'SELECT count(*) FROM sqlite_schema')).toEqual([[3n]]);
});
