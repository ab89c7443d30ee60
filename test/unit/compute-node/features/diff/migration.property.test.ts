/**
 * Compares merges with a model that knows the statements: one database that runs both sides' row changes and
 * then the migration. The merge sees only each side's commits.
 */
import { expect, test } from 'vitest';
import { Branches, contentsOf, databaseFrom } from '../../../../support/features/diff/plain-merge.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const SEEDS = Number(process.env.TIDEMARK_MERGE_SEEDS ?? scaledRuns(60));
const TYPES = ['TEXT', 'INTEGER', 'REAL', 'NUMERIC', ''];
const KEYS = [
  { type: 'INTEGER', options: '' },
  { type: 'INT', options: '' },
  { type: 'INT', options: 'WITHOUT ROWID' },
];
const BASE_ROWS = 60;

interface Column {
  name: string;
  declaration: string;
  /** The column's name in the base, or null if the migration added it. */
  readonly origin: string | null;
}

class Scenario {
  readonly #random: SeededRandom;
  readonly #columns: Column[];
  #key: (typeof KEYS)[number];
  #counter = 1_000;
  readonly base: string;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#key = this.#random.pick(KEYS);
    this.#columns = ['a', 'b', 'c', 'd'].map((name) => ({
      name,
      declaration: this.#random.pick(TYPES),
      origin: name,
    }));
    const rows = Array.from(
      { length: BASE_ROWS },
      (_, id) => `(${[id, ...this.#columns.map(() => this.#value())]})`,
    );
    this.base = `${this.#create('t')}; INSERT INTO t VALUES ${rows}`;
  }

  migration(): string {
    const steps = [this.#add, this.#rename, this.#drop, this.#rebuild];
    return Array.from({ length: 1 + this.#random.below(3) }, () => this.#random.pick(steps).call(this)).join(
      ';\n',
    );
  }

  /** Returns changes to the base's surviving columns, in rows whose id has the given parity. */
  writes(parity: number): string {
    const names = this.#columns.flatMap(({ origin }) => origin ?? []);
    const id = (): number => 2 * this.#random.below(BASE_ROWS / 2) + parity;
    const kinds = [
      () =>
        `INSERT INTO t (id, ${names}) VALUES (${2 * this.#counter++ + parity}, ${names.map(() => this.#value())})`,
      () => `UPDATE t SET ${this.#random.pick(names)} = ${this.#value()} WHERE id = ${id()}`,
      () => `DELETE FROM t WHERE id = ${id()}`,
    ];
    return Array.from({ length: this.#random.below(10) }, () => this.#random.pick(kinds)()).join(';\n');
  }

  #add(): string {
    const name = `n${this.#counter++}`;
    const declaration = `${this.#random.pick(TYPES)} ${this.#random.pick(['', "DEFAULT 'x'", 'NOT NULL DEFAULT 7'])}`;
    this.#columns.push({ name, declaration, origin: null });
    // The merge cannot backfill the other side's new rows, so the model does not either.
    const backfill = this.#random.pick(['', `UPDATE t SET ${name} = -1 - id WHERE id < ${BASE_ROWS}`]);
    return `ALTER TABLE t ADD ${name} ${declaration}; ${backfill}`;
  }

  #rename(): string {
    const column = this.#random.pick(this.#columns);
    const old = column.name;
    column.name = `r${this.#counter++}`;
    return `ALTER TABLE t RENAME ${old} TO ${column.name}`;
  }

  #drop(): string {
    return `ALTER TABLE t DROP ${this.#columns.splice(this.#random.below(this.#columns.length), 1)[0]?.name}`;
  }

  #rebuild(): string {
    const [moved] = this.#columns.splice(this.#random.below(this.#columns.length), 1) as [Column];
    // A second conversion would depend on the intermediate type, which no merge can know.
    if (moved.origin !== null && !moved.declaration.includes('CHECK'))
      moved.declaration = `${this.#random.pick(TYPES)} CHECK (id >= 0)`;
    this.#columns.splice(this.#random.below(this.#columns.length + 1), 0, moved);
    this.#key = this.#random.pick(KEYS);
    const names = this.#columns.map(({ name }) => name);
    return `${this.#create('n')}; INSERT INTO n SELECT id, ${names} FROM t; DROP TABLE t; ALTER TABLE n RENAME TO t`;
  }

  #create(table: string): string {
    const columns = this.#columns.map(({ name, declaration }) => `${name} ${declaration}`);
    return `CREATE TABLE ${table} (id ${this.#key.type} PRIMARY KEY, ${columns.join(', ')}) ${this.#key.options}`;
  }

  #value(): string {
    const n = this.#counter++;
    return this.#random.pick([
      `${n}`,
      `'${n}'`,
      `${n}.5`,
      `'${'text '.repeat(this.#random.below(40))}${n}'`,
      `x'ff${n}${n}'`,
      'NULL',
    ]);
  }
}

test.each(Array.from({ length: SEEDS }, (_, index) => index + 1))(
  'a merge equals the model for seed %i',
  async (seed) => {
    const scenario = new Scenario(seed);
    const migration = scenario.migration();
    const [sourceWrites, targetWrites] = [scenario.writes(0), scenario.writes(1)];
    const migrating = ['source', 'source', 'target', 'both'][seed % 4];
    const branches = await Branches.of({
      base: scenario.base,
      source: `${sourceWrites}; ${migrating === 'target' ? '' : migration}`,
      target: `${targetWrites}; ${migrating === 'source' ? '' : migration}`,
    });
    const model = await databaseFrom(branches.base.bytes(), `${targetWrites}; ${sourceWrites}; ${migration}`);
    try {
      const before = contentsOf(branches.target);
      const options = { asIs: true };
      const dryRun = await branches.merge('abort', true, options);
      expect(contentsOf(branches.target)).toEqual(before);
      const outcome = await branches.merge('abort', false, options);
      expect(outcome.conflicts, migration).toEqual([]);
      expect(outcome).toEqual({ ...dryRun, applied: true, lsn: 1, seen: outcome.seen });
      expect(outcome.seen.digest).toBe(dryRun.seen.digest);
      expect(contentsOf(branches.target), migration).toEqual(contentsOf(model));
      expect(await branches.merge('abort', false, options), migration).toMatchObject({
        applied: true,
        schema: [],
      });
      expect(contentsOf(branches.target), migration).toEqual(contentsOf(model));
      expect(branches.target.rows('PRAGMA integrity_check')).toEqual([['ok']]);
    } finally {
      model.close();
      branches.close();
    }
  },
);
