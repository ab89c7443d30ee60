/** A customer's database: 30 tables, with an index on each business table and a trigger on every fourth. */

export const TEMPLATE_VOLUME = 'template';
export const ROWS = 20;
const TABLES = Array.from({ length: 28 }, (_, i) => `records_${i}`);
const AUDITED = TABLES.filter((_, i) => i % 4 === 0);

/** SQLite and PostgreSQL both accept these. */
const COMMON = [
  'CREATE TABLE notes (id INTEGER PRIMARY KEY)',
  'CREATE TABLE changes (id INTEGER PRIMARY KEY, total INTEGER NOT NULL)',
  ...TABLES.flatMap((table) => [
    `CREATE TABLE ${table} (id INTEGER PRIMARY KEY, name TEXT NOT NULL, status TEXT NOT NULL DEFAULT 'open',
      amount INTEGER NOT NULL DEFAULT 0, note INTEGER REFERENCES notes, created_at TEXT)`,
    `CREATE INDEX ${table}_name ON ${table} (name)`,
  ]),
  'INSERT INTO changes VALUES (1, 0)',
  `INSERT INTO records_0 (id, name) VALUES ${Array.from({ length: ROWS }, (_, i) => `(${i}, 'row ${i}')`).join(', ')}`,
];

/** The statements that create the template. */
export const TEMPLATE: readonly string[] = [
  ...COMMON,
  ...AUDITED.map(
    (table) =>
      `CREATE TRIGGER ${table}_changed AFTER UPDATE ON ${table} BEGIN UPDATE changes SET total = total + 1; END`,
  ),
];

/** Returns the statements that create the same tables in a schema of PostgreSQL. */
export const postgresTemplate = (schema: string): readonly string[] => [
  `CREATE SCHEMA ${schema}`,
  `SET LOCAL search_path = ${schema}`,
  ...COMMON,
  `CREATE FUNCTION count_change() RETURNS trigger LANGUAGE plpgsql AS
    'BEGIN UPDATE ${schema}.changes SET total = total + 1; RETURN NULL; END'`,
  ...AUDITED.map(
    (table) => `CREATE TRIGGER changed AFTER UPDATE ON ${table} FOR EACH ROW EXECUTE FUNCTION count_change()`,
  ),
];

/** The load. `prefix` is empty, or a schema with its dot. */
export const STATEMENTS = {
  select: (prefix: string) => `SELECT name, amount FROM ${prefix}records_0 WHERE id = ?`,
  update: (prefix: string) => `UPDATE ${prefix}records_0 SET amount = amount + 1 WHERE id = ?`,
} as const;
