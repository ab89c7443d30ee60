/**
 * Generates schemas with several parents and children, and programs that drop, rebuild and seed their tables through
 * `@libsql/client`. The names contain keywords, and some quoted names in views and triggers are typos.
 */
import { quoted } from '../../../compute-node/engine/sql/names.ts';
import type { SeededRandom } from '../seeded-random.ts';
import type { Call } from './call-sequences.ts';

const NAMES = ['order', 'deferred', 'drop table', 'references', 'it\'s "on"', 'Temp'];
const ACTIONS = ['CASCADE', 'CASCADE', 'SET NULL', 'SET DEFAULT', 'RESTRICT', 'NO ACTION'];
const IDS = [1, 2, 3];

interface Table {
  readonly name: string;
  readonly parents: readonly string[];
  /** The columns after `id` and `note`. */
  readonly keys: string;
}

export interface Program {
  readonly kind: string;
  readonly calls: readonly Call[];
  /** True if it replaces or drops parents in the way for which the manual makes an exception in a transaction. */
  readonly isException: boolean;
}

export class SchemaPrograms {
  readonly #random: SeededRandom;
  readonly #tables: Table[] = [];
  #objects = 0;

  constructor(random: SeededRandom) {
    this.#random = random;
    for (const name of random.shuffled(NAMES).slice(0, 3 + random.below(3))) this.#addTable(quoted(name));
  }

  get schema(): readonly string[] {
    return [
      'CREATE TABLE login (id INTEGER PRIMARY KEY)',
      ...this.#tables.flatMap((table) => this.#filled(table)),
    ];
  }

  next(): Program {
    const random = this.#random;
    const table = random.pick(this.#tables);
    const { name } = table;
    const family = this.#familyOf(table);
    const child = family[1] ?? table;
    const drop = `DROP TABLE ${name}`;
    const id = random.pick(IDS);
    const column = random.pick(['"note"', '"note"', '"typo"']);
    const object = quoted(`trigger ${++this.#objects}`);
    const [kind, statements, isException = false] = random.pick<[string, string[], boolean?]>([
      ['drop', [drop]],
      ['drop of a family', random.shuffled(family).map((each) => `DROP TABLE ${each.name}`), true],
      ['new parent', [drop, ...this.#filled(table)]],
      [
        'new parent and rebuilt child',
        [drop, ...this.#filled(table), ...this.#rebuild(child, '')],
        this.#isParent(child),
      ],
      [
        'undone rebuild',
        ['SAVEPOINT s', ...this.#rebuild(table, ''), 'ROLLBACK TO s', drop, 'RELEASE s'],
        table.parents.includes(name),
      ],
      ['rebuild', this.#rebuild(table, random.pick(['', '', `WHERE id != ${id}`])), true],
      [
        'seed',
        this.#tables.flatMap((each) => [`DROP TABLE IF EXISTS ${each.name}`, ...this.#filled(each)]),
        true,
      ],
      [
        'write',
        [
          random.pick([
            `DELETE FROM ${name} WHERE id = ${id}`,
            `UPDATE ${name} SET id = id + 10 WHERE id = ${id}`,
            `REPLACE INTO ${name} (id) VALUES (${id})`,
          ]),
        ],
      ],
      ['view', [`CREATE VIEW ${object} AS SELECT "id" FROM ${name} WHERE ${column} IS NOT NULL`]],
      [
        'trigger',
        [
          `CREATE TRIGGER ${object} AFTER INSERT ON login BEGIN DELETE FROM ${name} WHERE ${column} IS NOT NULL; END`,
          'INSERT INTO login DEFAULT VALUES',
          `DROP TRIGGER ${object}`,
        ],
      ],
    ]);
    return { kind, calls: this.#calls(statements), isException };
  }

  #addTable(name: string): void {
    const random = this.#random;
    const count = this.#tables.length === 0 ? 0 : random.pick([0, 1, 1, 1, 2]);
    const parents = Array.from({ length: count }, () =>
      random.chance(0.1) ? name : random.pick(this.#tables).name,
    );
    const keys = parents.map((parent, at) => {
      const deferral = random.chance(0.25) ? ' DEFERRABLE INITIALLY DEFERRED' : '';
      return `, deferred_${at} DEFAULT 1 REFERENCES ${parent} ON DELETE ${random.pick(ACTIONS)} ON UPDATE ${random.pick(ACTIONS)}${deferral}`;
    });
    this.#tables.push({ name, parents, keys: keys.join('') });
  }

  #isParent({ name }: Table): boolean {
    return this.#tables.some(({ parents }) => parents.includes(name));
  }

  /** Returns the table, and all that refer to it directly or through others. */
  #familyOf(table: Table): readonly Table[] {
    const family = [table];
    for (const other of this.#tables)
      if (other !== table && family.some(({ name }) => other.parents.includes(name))) family.push(other);
    return family;
  }

  #filled({ name, parents, keys }: Table): string[] {
    const rows = IDS.map((id) => [id, 'NULL', ...parents.map(() => this.#random.pick([...IDS, 'NULL']))]);
    return [
      `CREATE TABLE ${name} (id INTEGER PRIMARY KEY, note${keys})`,
      `INSERT INTO ${name} VALUES ${rows.map((row) => `(${row})`).join()}`,
    ];
  }

  #rebuild({ name, keys }: Table, filter: string): string[] {
    return [
      'DROP TABLE IF EXISTS rebuilt',
      `CREATE TABLE rebuilt (id INTEGER PRIMARY KEY, note${keys})`,
      `INSERT INTO rebuilt SELECT * FROM ${name} ${filter}`,
      `DROP TABLE ${name}`,
      `ALTER TABLE rebuilt RENAME TO ${name}`,
    ];
  }

  #calls(statements: readonly string[]): readonly Call[] {
    const script = (...all: string[]): Call[] => [{ method: 'executeMultiple', statements: all }];
    const forms: Call[][] = [
      [{ method: 'batch', statements }],
      [{ method: 'transaction', statements }],
      [{ method: 'migrate', statements }],
      script(...statements),
      script('BEGIN', ...statements, 'COMMIT'),
      script('PRAGMA foreign_keys = ON', ...statements),
      script('PRAGMA foreign_keys = OFF', ...statements, 'PRAGMA foreign_keys = ON'),
    ];
    // A savepoint cannot span calls.
    if (!statements.includes('SAVEPOINT s'))
      forms.push(statements.map((sql) => ({ method: 'execute', statements: [sql] })));
    return this.#random.pick(forms);
  }
}
