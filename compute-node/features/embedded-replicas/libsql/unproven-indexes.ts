/**
 * Finds an index that may not go into a file for libSQL, because its entries are not proven to be what libSQL computes
 * from the rows (allow-list.ts). Such an index would miss rows there, and make writes fail.
 *
 * A CHECK and a virtual column without an index need no proof: nothing that is stored can disagree with their results.
 */
import { closing } from '../../../../src/base/cleanup.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { type Engine, type EngineConnection, SqlFailure } from '../../../engine/api.ts';
import { quoted } from '../../../engine/sql/names.ts';
import { runQueries, tryQueries } from '../../../engine/volume/queries.ts';
import { IndexDoubts, NotAllowed } from './doubts.ts';
import { type LibsqlUse, type IndexedTable, readIndexedTables } from './indexed-tables.ts';

/** A gRPC message is cut after 300 characters. */
const MAX_NAME_CHARS = 64;
const MAX_CAUSE_CHARS = 72;

export type RowidRange = readonly [first: bigint, last: bigint];

/** An index whose proof depends on the rows. */
interface RowCheck {
  readonly table: string;
  readonly hasRowid: boolean;
  /** The start of a sentence about the index, which the doubt's value completes (doubts.ts). */
  readonly start: string;
  readonly doubt: string;
}

/** What follows from a schema alone. */
export interface IndexChecks {
  /** A sentence about an index that is unproven whatever the rows are, or null. */
  readonly refusal: string | null;
  readonly rowChecks: readonly RowCheck[];
}

export interface IndexSearch {
  readonly checks: IndexChecks;
  /** A sentence about the first unproven index, or null if there is none. */
  readonly unproven: string | null;
}

export interface SearchScope {
  /** The result of an earlier search under the same schema. */
  readonly checks?: IndexChecks | undefined;
  /** Without these, it reads whole tables. */
  readonly rows?: readonly RowidRange[] | null;
}

export async function searchIndexes(
  engine: Engine,
  use: LibsqlUse,
  scope: SearchScope = {},
): Promise<IndexSearch> {
  await using connection = closing(await engine.connect({ readonly: true, isInternal: true }));
  const checks = scope.checks ?? checksOf(await beginAndReadTables(connection, use));
  let unproven = checks.refusal;
  for (const check of checks.rowChecks) unproven ??= await searchRows(connection, check, scope.rows ?? null);
  return { checks, unproven };
}

export async function refuseUnprovenExport(engine: Engine): Promise<void> {
  const { unproven } = await searchIndexes(engine, 'write');
  if (unproven === null) return;
  throw new TidemarkError('UNSUPPORTED', unproven, {
    nextStep:
      'Drop the index on a clone, and export that. Or export with --as-is (over HTTP, as-is=true), which Tidemark imports as it is. Before libSQL or an older SQLite uses that file, run REINDEX there, and UPDATE t SET x = x for each input x of an indexed STORED column.',
  });
}

/** Returns no table if SQLite cannot read the schema, so that a damaged database can still be exported. */
async function beginAndReadTables(
  connection: EngineConnection,
  use: LibsqlUse,
): Promise<readonly IndexedTable[]> {
  try {
    // The rows are then searched under this schema.
    await runQueries(connection, [{ sql: 'BEGIN', args: [] }]);
    return await readIndexedTables(connection, use);
  } catch (error) {
    if (error instanceof SqlFailure && error.error.code === 'SQLITE_CORRUPT') return [];
    throw error;
  }
}

function checksOf(tables: readonly IndexedTable[]): IndexChecks {
  const rowChecks: RowCheck[] = [];
  for (const { name, hasRowid, columns, indexes } of tables) {
    for (const index of indexes) {
      const subject = index.isConstraint
        ? `a key of table ${shortName(name)}`
        : `index ${shortName(index.name)}`;
      const start = `${subject} may miss rows in libSQL, as it depends on `;
      try {
        const doubt = new IndexDoubts(columns).of(index.keys, index.where);
        if (doubt !== null) rowChecks.push({ table: name, hasRowid, start, doubt });
      } catch (error) {
        if (!(error instanceof NotAllowed)) throw error;
        return { refusal: start + error.message.slice(0, MAX_CAUSE_CHARS), rowChecks: [] };
      }
    }
  }
  return { refusal: null, rowChecks };
}

/** SQLite reads no row for a doubt that has only constants and is NULL. */
async function searchRows(
  connection: EngineConnection,
  { table, hasRowid, start, doubt }: RowCheck,
  rows: readonly RowidRange[] | null,
): Promise<string | null> {
  // An index would supply its stored entries in place of the values that the doubt examines.
  const select = `SELECT ${doubt} FROM main.${quoted(table)} NOT INDEXED WHERE ${doubt} NOT NULL`;
  const queries =
    rows !== null && hasRowid
      ? rows.map((args) => ({ sql: `${select} AND rowid BETWEEN ? AND ? LIMIT 1`, args }))
      : [{ sql: `${select} LIMIT 1`, args: [] }];
  for (const result of await tryQueries(connection, queries, 'strong')) {
    const { error } = result;
    if (error !== null && !/^SQLITE_(?:ERROR|TOOBIG)$/.test(error.code)) throw new SqlFailure(error);
    if (error !== null) return `${start}an expression that fails: ${error.message.slice(0, MAX_CAUSE_CHARS)}`;
    if (result.rows[0] !== undefined) return start + String(result.rows[0][0]);
  }
  return null;
}

function shortName(name: string): string {
  return name.slice(0, MAX_NAME_CHARS);
}
