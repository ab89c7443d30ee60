/** Tables with every kind of key, and random statements that move their rows between pages. */
import type { SeededRandom } from '../seeded-random.ts';

interface Plan {
  readonly name: string;
  readonly create: string;
  /** An INSERT's columns and values. */
  readonly insert: (random: SeededRandom) => string;
  readonly update: (random: SeededRandom) => string;
  /** Returns a condition that selects some rows. */
  readonly where: (random: SeededRandom) => string;
  readonly key: string;
}

const text = (random: SeededRandom, max: number) =>
  `'${'abcdefgh'.charAt(random.below(8)).repeat(random.below(max))}${random.below(1000)}'`;
const size = (random: SeededRandom) => (random.chance(0.1) ? 12_000 : random.chance(0.2) ? 1_500 : 40);

export const PLANS: readonly Plan[] = [
  {
    name: 'plain',
    create: 'CREATE TABLE plain (id INTEGER PRIMARY KEY, k INTEGER, v TEXT)',
    insert: (random) =>
      `INSERT OR REPLACE INTO plain VALUES (${random.below(3_000)}, ${random.below(50)}, ${text(random, size(random))})`,
    update: (random) => `UPDATE plain SET v = ${text(random, size(random))}`,
    where: (random) => (random.chance(0.5) ? `id = ${random.below(3_000)}` : `k = ${random.below(50)}`),
    key: 'id',
  },
  {
    name: 'no_key',
    create: 'CREATE TABLE no_key (a TEXT, b REAL)',
    insert: (random) => `INSERT INTO no_key VALUES (${text(random, size(random))}, ${random.below(100) / 4})`,
    update: (random) => `UPDATE no_key SET b = ${random.below(100) / 4}`,
    where: (random) => `rowid % 97 = ${random.below(97)}`,
    key: 'rowid',
  },
  {
    name: 'by_text',
    create: 'CREATE TABLE by_text (t TEXT PRIMARY KEY NOT NULL, v BLOB, n INT)',
    insert: (random) =>
      `INSERT OR REPLACE INTO by_text VALUES ('key ${random.below(800)}', randomblob_(${random.below(size(random))}, ${random.below(250)}), ${random.below(9)})`,
    update: (random) => `UPDATE by_text SET n = ${random.below(1_000_000)}`,
    where: (random) => (random.chance(0.5) ? `t = 'key ${random.below(800)}'` : `n = ${random.below(9)}`),
    key: 't',
  },
  {
    name: 'without',
    create:
      'CREATE TABLE without (a TEXT COLLATE NOCASE, b INTEGER, v TEXT, PRIMARY KEY (b DESC, a)) WITHOUT ROWID',
    insert: (random) =>
      `INSERT OR REPLACE INTO without VALUES ('${random.pick(['x', 'X', 'y', 'Yy'])}${random.below(40)}', ${random.below(60)}, ${text(random, size(random))})`,
    update: (random) => `UPDATE without SET v = ${text(random, size(random))}`,
    where: (random) => `b = ${random.below(60)}`,
    key: 'b, a',
  },
  {
    name: 'long_key',
    create: 'CREATE TABLE long_key (k TEXT PRIMARY KEY, v TEXT) WITHOUT ROWID',
    insert: (random) =>
      `INSERT OR REPLACE INTO long_key VALUES ('${'k'.repeat(random.below(3_000))}${random.below(300)}', ${text(random, 400)})`,
    update: (random) => `UPDATE long_key SET v = ${text(random, 2_000)}`,
    where: (random) => `length(k) % 31 = ${random.below(31)}`,
    key: 'k',
  },
];

/** Replaces each `randomblob_(n, seed)` with a fixed value, so that the statement is deterministic. */
const spelled = (sql: string) =>
  sql.replaceAll(
    /randomblob_\((\d+), (\d+)\)/g,
    (_, n, seed) =>
      `CAST(substr(replace(hex(zeroblob(${n})), '00', char(${Number(seed) + 1})), 1, ${n}) AS BLOB)`,
  );

export function randomWrites(random: SeededRandom): string[] {
  const plan = random.pick(PLANS);
  const kind = random.below(100);
  const many = (count: number) => Array.from({ length: count }, () => spelled(plan.insert(random)));
  if (kind < 35) return many(1 + random.below(20));
  if (kind < 45) return many(200);
  if (kind < 65) return [`${spelled(plan.update(random))} WHERE ${plan.where(random)}`];
  if (kind < 78) return [`DELETE FROM ${plan.name} WHERE ${plan.where(random)}`];
  if (kind < 81) return [`DELETE FROM ${plan.name}`];
  if (kind < 84) return ['VACUUM'];
  if (kind < 87) return [`DROP TABLE ${plan.name}`, plan.create];
  if (kind < 90)
    return [
      `CREATE INDEX IF NOT EXISTS i_${plan.name} ON ${plan.name} (${plan.key === 'rowid' ? 'a' : plan.key})`,
    ];
  if (kind < 92) return [`DROP INDEX IF EXISTS i_${plan.name}`];
  if (kind < 95)
    return [
      'CREATE TABLE IF NOT EXISTS extra (x)',
      `INSERT INTO extra VALUES (${text(random, size(random))})`,
    ];
  if (kind < 97) return ['DROP TABLE IF EXISTS extra'];
  // These change only a value's last bytes, so SQLite writes only the overflow page that differs.
  return [
    `UPDATE plain SET v = substr(v, 1, length(v) - 3) || '${100 + random.below(900)}' WHERE length(v) > 8000 AND id % 7 = ${random.below(7)}`,
    `UPDATE by_text SET v = CAST(substr(v, 1, length(v) - 1) || '${random.below(10)}' AS BLOB) WHERE length(v) > 5000`,
  ];
}
