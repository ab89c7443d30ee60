/**
 * Runs generated programs on a volume, and each call also on a libSQL database with the same contents. An outcome must be
 * the file's, a refusal that has changed nothing, or the manual's exception for a DROP TABLE in a transaction.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Client } from '@libsql/client';
import Database from 'libsql';
import { quoted } from '../../../compute-node/engine/sql/names.ts';
import { SeededRandom } from '../seeded-random.ts';
import { type Call, perform } from './call-sequences.ts';
import { SchemaPrograms } from './schema-programs.ts';

const REFUSAL = /FOREIGN KEY constraint failed: \w/;
const DEFINITIONS = 'SELECT type, name, sql FROM sqlite_schema ORDER BY rowid';
const PROGRAMS = 6;

export type Verdict = 'same' | 'refused' | 'exception';

type Rows = readonly (readonly unknown[])[];
/** Each definition, with the rows of a table or a view. Those are null if they cannot be read. */
type Contents = readonly {
  readonly type: string;
  readonly name: string;
  readonly sql: string;
  readonly rows: Rows | null;
}[];

async function contentsOf(query: (sql: string) => Promise<Rows>): Promise<Contents> {
  const definitions = (await query(DEFINITIONS)).map((row) => row.map(String) as [string, string, string]);
  return Promise.all(
    definitions.map(async ([type, name, sql]) => {
      const rows = await query(`SELECT * FROM ${quoted(name)} ORDER BY id`).catch(() => null);
      return { type, name, sql, rows };
    }),
  );
}

/** Runs the statements until one fails, on a file with these contents. */
async function onFile(before: Contents, statements: readonly string[]) {
  const file = new Database(':memory:');
  const query = async (sql: string): Promise<Rows> => file.prepare(sql).raw().all() as Rows;
  file.exec('PRAGMA foreign_keys = OFF');
  for (const { type, name, sql, rows } of before) {
    file.exec(sql);
    if (type !== 'table' || rows?.length === 0) continue;
    const values = rows?.map((row) => `(${row.map(String)})`);
    file.exec(`INSERT INTO ${quoted(name)} VALUES ${values}`);
  }
  const orphansBefore = (await query('PRAGMA foreign_key_check')).length;
  let hasFailed = false;
  try {
    for (const sql of ['PRAGMA foreign_keys = ON', ...statements]) file.exec(sql);
  } catch {
    hasFailed = true;
  }
  if (file.inTransaction) file.exec('ROLLBACK');
  const hasNewOrphans = (await query('PRAGMA foreign_key_check')).length > orphansBefore;
  const contents = await contentsOf(query);
  file.close();
  return { contents, hasFailed, hasNewOrphans };
}

function statementsOf({ method, statements }: Call): readonly string[] {
  if (method === 'execute' || method === 'executeMultiple') return statements;
  return [...(method === 'migrate' ? ['PRAGMA foreign_keys = OFF'] : []), 'BEGIN', ...statements, 'COMMIT'];
}

async function judge(
  call: Call,
  isException: boolean,
  before: Contents,
  error: string | null,
  after: Contents,
): Promise<Verdict | null> {
  const statements = statementsOf(call);
  const file = await onFile(before, statements);
  if (isDeepStrictEqual([file.hasFailed, file.contents], [error !== null, after])) return 'same';
  const isTransaction = statements.includes('BEGIN');
  if (error === null) {
    if (!isException || !isTransaction) return null;
    const plain = await onFile(before, ['PRAGMA foreign_keys = OFF', ...statements]);
    return !plain.hasNewOrphans && isDeepStrictEqual(plain.contents, after) ? 'exception' : null;
  }
  if (isTransaction || call.method === 'execute') return isDeepStrictEqual(before, after) ? 'refused' : null;
  // A script keeps the statements before the refused one, as it does after any error.
  for (let count = 0; count < statements.length && REFUSAL.test(error); count += 1) {
    const start = await onFile(before, statements.slice(0, count));
    if (!start.hasFailed && isDeepStrictEqual(start.contents, after)) return 'refused';
  }
  return null;
}

/** The client's volume must be empty. Throws at the first wrong outcome, with the kind of its program first. */
export async function compareSchemaPrograms(client: Client, seed: number): Promise<readonly Verdict[]> {
  const programs = new SchemaPrograms(new SeededRandom(seed));
  const query = async (sql: string): Promise<Rows> =>
    (await client.execute(sql)).rows.map((row) => Array.from(row));
  await client.batch([...programs.schema], 'write');
  const verdicts: Verdict[] = [];
  let before = await contentsOf(query);
  for (let i = 0; i < PROGRAMS; i += 1) {
    const { kind, calls, isException } = programs.next();
    for (const call of calls) {
      const error = await perform(client, call).then(
        () => null,
        ({ message }: Error) => message,
      );
      const after = await contentsOf(query);
      const verdict = await judge(call, isException, before, error, after);
      if (verdict === null)
        throw new Error(`${kind}, seed ${seed}: ${JSON.stringify({ call, error, before, after })}`);
      verdicts.push(verdict);
      before = after;
      if (error !== null) break;
    }
  }
  return verdicts;
}
