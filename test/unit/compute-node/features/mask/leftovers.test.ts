/** Checks that a mask is refused for each table that keeps a removed value, and of no other. */
import { expect, it } from 'vitest';
import { mask, numbers } from '../../../../support/engine/masked-file.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const placesIn = (findings: readonly string[]) =>
  findings.map(
    (finding) => /^(?:table|the definition of \w+) (\S+) .*still has/.exec(finding)?.[1] ?? finding,
  );

/** In these templates, `$` stands for the name of the table that is masked. */
const SHAPES = [
  'TABLE $(id INTEGER PRIMARY KEY, v, note)',
  'TABLE $(id, v, note)',
  'TABLE $(id TEXT PRIMARY KEY, v COLLATE NOCASE, note)',
  'TABLE $(id, v, note, PRIMARY KEY (id)) WITHOUT ROWID',
  'TABLE $(id, v PRIMARY KEY, note) WITHOUT ROWID',
  "TABLE $(id INTEGER PRIMARY KEY, doc AS ('<' || v || '>'), v, note)",
  'TABLE $(id REFERENCES $_owner ON DELETE CASCADE, v, note)',
  'VIRTUAL TABLE $ USING fts5(id, v, note)',
  'VIRTUAL TABLE $ USING rtree(id, x0, x1, +v, +note)',
];
const KEYED = /id \w+ PRIMARY|KEY \(id/;
/** Each removes `v` from at least the first row, in the shapes that match. */
const REMOVALS: [RegExp, string][] = [
  [/./, "UPDATE $ SET v = 'hidden ' || id"],
  [/./, "UPDATE $ SET v = 'hidden' WHERE id = 1"],
  [/./, 'DELETE FROM $'],
  [/./, 'DELETE FROM $ WHERE id = 1'],
  [/./, 'DROP TABLE $'],
  [/./, "ALTER TABLE $ RENAME TO $_renamed; UPDATE $_renamed SET v = 'hidden ' || id"],
  [
    /./,
    'CREATE TABLE $_new AS SELECT id, note FROM $ ORDER BY id DESC; DROP TABLE $; ALTER TABLE $_new RENAME TO $',
  ],
  [
    /./,
    'ALTER TABLE $ RENAME TO $_old; CREATE TABLE $ AS SELECT id, v, note FROM $_old WHERE id <> 1; DROP TABLE $_old',
  ],
  [/./, 'ALTER TABLE $ RENAME TO $_forgotten; CREATE TABLE $ AS SELECT id, note FROM $_forgotten'],
  [
    /^TABLE/,
    "ALTER TABLE $ RENAME note TO remark; ALTER TABLE $ RENAME v TO w; UPDATE $ SET w = 'hidden ' || id",
  ],
  [
    /^TABLE(?!.*(doc|v PRIMARY))/,
    'DROP TRIGGER IF EXISTS $_UPDATE; DROP TRIGGER IF EXISTS $_DELETE; ALTER TABLE $ DROP v',
  ],
  [KEYED, "REPLACE INTO $(id, v, note) SELECT id, 'hidden', note FROM $"],
  [KEYED, "INSERT INTO $(id, v) VALUES (1, 'hidden') ON CONFLICT DO UPDATE SET v = excluded.v"],
  [/CASCADE/, 'DELETE FROM $_owner'],
];
const COPIES = [
  '#',
  "'was ' || # || '.'",
  "json_object('v', CAST(# AS TEXT))",
  "CAST(x'01' || # AS BLOB)",
  'upper(#)',
];
const PLACES = [
  'TABLE $_copy(c)',
  'TABLE $_copy(c PRIMARY KEY) WITHOUT ROWID',
  'VIRTUAL TABLE $_copy USING fts5(c)',
  "VIRTUAL TABLE $_copy USING fts5(c, content='')",
  'VIRTUAL TABLE $_copy USING fts5(c, content=$_owner)',
];
const VALUES = [
  "'#@mail.test'",
  `'Émile "#" O''Hara'`,
  '#',
  "CAST('key#' AS BLOB)",
  "printf('%.200c#%.200c', '.', '-')",
];

function generate(random: SeededRandom, at: number) {
  const [fits, removal] = random.pick(REMOVALS);
  const shape = random.pick(SHAPES.filter((one) => fits.test(one)));
  const [value, copy] = [random.pick(VALUES), random.pick(COPIES)];
  const secretOf = (id: number) => `73${100 + at}9${id}55`;
  const rows = [1, 2, 3].map((id) => `(${id}, ${value.replace('#', secretOf(id))}, 'note ${id} of $.')`);
  const triggers = ['UPDATE', 'DELETE'].map(
    (event) => `CREATE TRIGGER $_${event} ${random.pick(['BEFORE', 'AFTER'])} ${event} ON $
      BEGIN INSERT INTO $_copy VALUES (${copy.replace('#', 'old.v')}); END;`,
  );
  const earlier = `INSERT INTO $_copy SELECT ${copy.replace('#', 'v')} FROM $ WHERE id = 1;`;
  const copying = random.pick([earlier, earlier, shape.startsWith('TABLE') ? triggers.join('') : '']);
  const place = random.pick(PLACES);
  const emptying = place.includes("content=''") ? "INSERT INTO $_copy($_copy) VALUES ('delete-all');" : '';
  const schema = `CREATE TABLE $_owner(id INTEGER PRIMARY KEY, c); INSERT INTO $_owner(id) VALUES (1), (2), (3);
    CREATE ${shape}; CREATE ${place}; INSERT INTO $(id, v, note) VALUES ${rows}; ${copying}`;
  const named = (sql: string) => sql.replaceAll('$', `t${at}`);
  return {
    name: named('$'),
    schema: named(schema),
    sql: named(`${removal};${emptying}`),
    secret: secretOf(1),
  };
}

const SEEDS = Array.from({ length: Number(process.env.MASK_SEEDS ?? 8) }, (_, at) => at + 1);

it.each(SEEDS)('is refused for exactly the tables that keep a removed value, with seed %i', async (seed) => {
  const random = new SeededRandom(seed);
  const cases = Array.from({ length: 10 }, (_, at) => generate(random, at));
  const copy = await mask(
    `${cases.map(({ schema }) => schema).join('')} ANALYZE`,
    cases.map(({ sql }) => sql).join(''),
  );
  const tables = copy.rows("SELECT name FROM pragma_table_list WHERE type <> 'shadow'").map(String);
  const textOf = (cell: unknown) =>
    String(
      cell instanceof Uint8Array || cell instanceof ArrayBuffer ? Buffer.from(cell as Uint8Array) : cell,
    );
  for (const { name, schema, sql, secret } of cases) {
    const isOwn = (table: string) => table.split('_')[0] === name;
    const keeping = tables.filter(
      (table) =>
        isOwn(table) &&
        copy
          .rows(`SELECT * FROM ${table}`)
          .flat()
          .some((cell) => textOf(cell).includes(secret)),
    );
    expect(placesIn(copy.findings).filter(isOwn).sort(), `${schema}\n${sql}`).toEqual(keeping.sort());
    const isInFile = copy.bytes.includes(secret) || copy.bytes.includes(Number(secret).toString(16), 'hex');
    expect(isInFile, `${schema}\n${sql}`).toBe(keeping.length > 0);
    expect(String(copy.findings)).not.toContain(secret);
  }
});

const USERS = `CREATE TABLE users(id INTEGER PRIMARY KEY, email, pin, doc AS (json_object('e', email))); CREATE TABLE other(v);
  INSERT INTO users VALUES (1, 'ann@example.org', 4711);`;
const HIDE = "UPDATE users SET email = 'nobody' WHERE id = 1;";
const logging = (what: string) =>
  `CREATE TRIGGER t BEFORE UPDATE ON users BEGIN INSERT INTO other SELECT ${what}; END;`;
const copying = (what: string) => `INSERT INTO other SELECT ${what} FROM users;`;

it.each([
  [logging('old.doc'), HIDE, ['other']],
  [`CREATE VIEW shown AS SELECT '>' || email FROM users; ${logging('* FROM shown')}`, HIDE, ['other']],
  [logging('old.email'), `${HIDE} DELETE FROM other`, []],
  [logging('old.id'), HIDE, []],
  [logging('new.email'), HIDE, []],
  [logging("'pin ' || old.pin"), 'UPDATE users SET pin = 0', ['other']],
  [`UPDATE users SET pin = 'F'; ${logging('old.pin')}`, 'UPDATE users SET pin = NULL', ['other']],
  [
    copying("'created'") + logging("'pin ' || old.pin"),
    'DELETE FROM other; UPDATE users SET pin = 0',
    ['other'],
  ],
  [
    "INSERT INTO other VALUES ('Ann Lee'); CREATE TRIGGER t AFTER UPDATE ON other BEGIN INSERT INTO other VALUES (old.v); END",
    'UPDATE other SET v = NULL',
    ['other'],
  ],
  [copying('pin'), 'ALTER TABLE users DROP pin', ['other']],
  [`UPDATE users SET email = 'Ann Lee  '; ${copying('trim(email)')}`, HIDE, ['other']],
  ["UPDATE users SET email = 'Ann Lee  '", 'UPDATE users SET email = trim(email)', []],
  [`UPDATE users SET email = 'Ann Lée'; ${copying("'?q=Ann+L%C3%A9e'")}`, HIDE, ['other']],
  [logging("json_object('e', old.email)"), HIDE, ['other']],
  [logging("'>' || email FROM users"), HIDE, ['other']],
  [copying('hex(email)'), HIDE, ['other']],
  [copying("replace(email, '@', '%40')"), HIDE, ['other']],
  [copying("replace(email, '@', '\\u0040')"), HIDE, ['other']],
  [copying("'x' || email || 'x'"), HIDE, ['other']],
  [
    `${copying('email')} CREATE TRIGGER t AFTER UPDATE ON users BEGIN UPDATE other SET v = new.email; END`,
    HIDE,
    [],
  ],
  ['INSERT INTO users(email) SELECT email FROM users', HIDE, ['users']],
  ['INSERT INTO users(email) SELECT email FROM users', 'DELETE FROM users WHERE id = 1', ['users']],
  ['', "UPDATE users SET email = 'x' || email", ['users']],
  ['', 'UPDATE users SET id = 2', []],
  ['', 'BEGIN; ALTER TABLE users RENAME TO people; DELETE FROM people; ROLLBACK', []],
  [
    `UPDATE users SET pin = '{"n":"Ann Lee"}'; ${copying("'Ann Lee'")}`,
    "UPDATE users SET pin = json_remove(pin, '$.n')",
    ['other'],
  ],
  [copying("'Write to ' || email || '.'"), "UPDATE other SET v = 'Write to nobody.'", ['users']],
  ["CREATE VIEW staff AS SELECT 1 FROM users WHERE email = 'ann@example.org'", HIDE, ['staff']],
  [
    'CREATE TABLE cards(n INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO cards VALUES (4111222233334444)',
    'DELETE FROM cards',
    ['sqlite_sequence'],
  ],
  [copying('zeroblob(17e6)'), 'DELETE FROM other', [expect.stringContaining('only the first 16 MiB')]],
])('finds the leftovers of: %s %s', async (schema, sql, places) => {
  expect(placesIn((await mask(USERS + schema, sql)).findings)).toEqual(places);
});

it('searches a table with the most columns that SQLite allows', async () => {
  const columns = Array.from({ length: 2_000 }, (_, at) => `c${at}`);
  const { findings } = await mask(
    `${USERS} CREATE TABLE wide(${columns}); INSERT INTO wide(c1999) SELECT email FROM users`,
    HIDE,
  );
  expect(findings).toEqual([expect.stringMatching(/^table wide \(c1999\) .* from users\.email/)]);
});

const SHOP = `CREATE TABLE users(id TEXT PRIMARY KEY, name, email UNIQUE, age, zip, status DEFAULT 'active', settings, created, updated);
  CREATE TABLE orders(id INTEGER PRIMARY KEY, user REFERENCES users ON DELETE CASCADE, label, status, cents, day);
  CREATE TABLE sessions(token, user REFERENCES users ON DELETE CASCADE, status, created);
  CREATE TABLE events(user, what);
  INSERT INTO users ${numbers(300)} SELECT printf('usr_%08d', i), 'Person ' || i, 'p' || i || '@mail.test', 18 + i % 60, 10000 + i * 37, 'active',
    json_object('theme', 'default', 'phone', '555-010-' || (1000 + i)), datetime(1.6e9 + i, 'unixepoch'), datetime(1.6e9 + i, 'unixepoch') FROM n;
  INSERT INTO orders ${numbers(900)} SELECT i, printf('usr_%08d', 1 + i % 300), 'order ' || i, iif(i % 4, 'shipped', 'in progress'), i * 25, date(2459000 + i / 2) FROM n;
  INSERT INTO sessions SELECT 'token-' || rowid, id, status, created FROM users;
  CREATE TRIGGER touch AFTER UPDATE OF email ON users BEGIN
    UPDATE users SET updated = datetime() WHERE id = new.id; INSERT INTO events VALUES (new.id, 'changed'); END;`;

it.each([
  "UPDATE users SET name = 'User ' || rowid, email = 'user' || rowid || '@example.com', age = 30, zip = NULL; DELETE FROM sessions",
  "UPDATE users SET settings = json_remove(settings, '$.phone'); DROP TABLE sessions",
  'DELETE FROM users WHERE rowid < 30; DELETE FROM orders WHERE id % 2',
  "DELETE FROM users WHERE rowid > 1; UPDATE users SET settings = '{}'",
])('accepts values that are equal by chance: %s', async (sql) => {
  expect((await mask(SHOP, sql)).findings).toEqual([]);
});

const MANY = `CREATE TABLE many AS ${numbers(400)} SELECT 'secret ' || i AS v FROM n;`;
const EMPTY_MANY = 'UPDATE many SET v = NULL';

it.each([7, 123, 399])('finds the one copy of value %i among more than one pass can hold', async (at) => {
  const { findings } = await mask(
    `${MANY} CREATE TABLE one AS SELECT 'secret ${at}' AS v`,
    EMPTY_MANY,
    20_000,
  );
  expect(placesIn(findings)).toEqual(['one']);
});

it('refuses a search that stays a sample, and still searches for that sample once it is accepted', async () => {
  expect((await mask(MANY, EMPTY_MANY, 20_000)).findings).toEqual([]);
  expect((await mask(MANY, EMPTY_MANY, 2_000)).findings).toEqual([
    expect.stringMatching(/^table many .* a sample/),
  ]);
  const copied = await mask(`${MANY} CREATE TABLE twin AS SELECT v FROM many`, EMPTY_MANY, 2_000, [
    'sample:many',
  ]);
  expect(placesIn(copied.findings)).toEqual(['twin']);
});

it('accepts only the column that is named', async () => {
  const schema = `${USERS} CREATE TABLE audit(before, brief, was);
    CREATE TRIGGER t AFTER UPDATE ON users BEGIN INSERT INTO audit VALUES (old.email, substr(old.email, 2, 5), old.email); END`;
  const findingsWith = async (...accepted: string[]) =>
    (await mask(schema, HIDE, undefined, accepted)).findings;
  expect(await findingsWith('audit', 'users.email')).toEqual([
    expect.stringContaining('(before, was) still'),
  ]);
  expect(await findingsWith('Audit.BEFORE')).toEqual([expect.stringContaining('(was) still')]);
  expect(await findingsWith('audit.before', 'audit.was')).toEqual([expect.stringContaining('(brief) may')]);
  expect(await findingsWith('audit.before', 'audit.was', 'audit.brief')).toEqual([]);
});
