/** Describes data and the bulk operations on it, writes it to a file, and finds what plain SQLite makes of it. */
import { createHash } from 'node:crypto';
import { statSync } from 'node:fs';
import { NO_USE } from '../process-io.ts';
import type { Cost } from './cost-meter.ts';
import { onCopy, openPlain, type PlainDatabase } from './plain-sqlite.ts';

export interface DataSet {
  readonly name: string;
  readonly about: string;
  readonly megabytes: number;
  readonly isEncrypted: boolean;
  /** The first table has the imported rows. `line` gives a row in the text format of PostgreSQL's COPY. */
  readonly tables: readonly [TableOfSet, ...TableOfSet[]];
  /** Fills the first table, and returns its number of rows. */
  fill(db: PlainDatabase, bytes: number): number;
  /** Reads every page of the first table. All of a data set's SQL also runs on PostgreSQL. */
  readonly scan: string;
  /** Sums up what the operations change. */
  readonly summary: string;
  /** They run in this order, each on the result of the previous ones. */
  readonly operations: readonly Operation[];
}

interface TableOfSet {
  readonly name: string;
  readonly columns: string;
  readonly line: string;
}

export type Operation = {
  readonly name: string;
  readonly title: string;
  /** The least gain over the other release, or `kept` if the operation may only cost a little more. */
  readonly goal?: number | 'kept';
} & (
  | { readonly kind: 'import' | 'restore' | 'restart' | 'refill' }
  | { readonly kind: 'read' | 'write'; plan(source: Source): Plan }
);

export interface Statement {
  readonly sql: string;
  /** The statement's only parameter. */
  readonly blob?: Buffer;
}

export interface Plan {
  /** Runs first, and is not measured. */
  readonly setUp?: string;
  readonly statements: readonly Statement[];
  /** What the CPU time is divided by, if not by the megabytes of the source. */
  readonly per?: { readonly unit: string; readonly count: number };
}

export interface Source {
  readonly set: DataSet;
  readonly path: string;
  readonly sizeBytes: number;
  readonly rows: number;
}

/** What a database must contain. */
export interface Contents {
  readonly summary: string;
  readonly digest: string;
}

export interface Rehearsal {
  /** The plans by the names of their operations, each with the results of its statements. */
  readonly plans: ReadonlyMap<string, Plan & { readonly results: readonly string[]; readonly cost: Cost }>;
  readonly imported: Contents;
  readonly final: Contents;
}

export async function writeSource(set: DataSet, path: string, bytes: number): Promise<Source> {
  const db = await openPlain(path);
  try {
    db.exec(`PRAGMA page_size = 4096; BEGIN; ${schemaOf(set).join(';')}`);
    const rows = set.fill(db, bytes);
    db.exec('COMMIT');
    return { set, path, rows, sizeBytes: statSync(path).size };
  } finally {
    db.close();
  }
}

export function schemaOf({ tables }: DataSet): readonly string[] {
  return tables.map(({ name, columns }) => `CREATE TABLE ${name} (${columns})`);
}

/** Runs the operations' statements in plain SQLite, on a copy of the source. */
export function rehearse(source: Source, operations: readonly Operation[]): Promise<Rehearsal> {
  return onCopy(source.path, (db, path) => {
    const imported = contentsOf(db, source.set);
    const plans = operations.flatMap((operation) => {
      if (!('plan' in operation)) return [];
      const plan = operation.plan(source);
      db.exec(plan.setUp ?? '');
      const [startMs, before] = [performance.now(), process.cpuUsage()];
      const results = plan.statements.map((statement) => resultIn(db, statement));
      const { user, system } = process.cpuUsage(before);
      const cost: Cost = {
        wallMs: performance.now() - startMs,
        deferredMs: 0,
        isComplete: true,
        diskBytes: statSync(path).size,
        compute: { ...NO_USE, cpuMs: (user + system) / 1_000 },
        storage: NO_USE,
      };
      return [[operation.name, { ...plan, results, cost }] as const];
    });
    return { plans: new Map(plans), imported, final: contentsOf(db, source.set) };
  });
}

/** Throws unless the database file is intact, and has exactly the expected rows. */
export async function expectFile(path: string, set: DataSet, expected: Contents): Promise<void> {
  const db = await openPlain(path);
  try {
    expectSame('the integrity check', resultIn(db, { sql: 'PRAGMA integrity_check' }), 'ok');
    expectSame('the digest of all rows', contentsOf(db, set).digest, expected.digest);
  } finally {
    db.close();
  }
}

export function expectSame(what: string, found: string, expected: string | undefined): void {
  if (found !== expected) throw new Error(`${what} gave "${found}", and in plain SQLite "${expected}"`);
}

export function* linesOf(db: PlainDatabase, { name, line }: TableOfSet): Generator<string> {
  const query = db.prepare(`SELECT concat_ws(char(9), ${line}) AS line FROM ${name} ORDER BY id`);
  for (const row of query.iterate()) yield `${row.line}\n`;
}

function contentsOf(db: PlainDatabase, set: DataSet): Contents {
  const hash = createHash('sha1');
  for (const table of set.tables) for (const line of linesOf(db, table)) hash.update(line);
  return { summary: resultIn(db, { sql: set.summary }), digest: hash.digest('hex') };
}

function resultIn(db: PlainDatabase, { sql, blob }: Statement): string {
  const rows = blob === undefined ? db.prepare(sql).all() : db.prepare(sql).all(blob);
  return rows.map(Object.values).join();
}
