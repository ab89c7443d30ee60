/**
 * Compares the results of two queries as sets with duplicates, in any order and in bounded memory. A first pass adds
 * up the rows' hashes in buckets. Only if a bucket differs does a second pass collect its rows, to name one.
 */
import { hash as digest } from 'node:crypto';
import { type Row, stepOf } from '../../../engine/volume/queries.ts';
import { textOfRow } from '../../diff/rows.ts';
import { type BatchEvent, type EngineConnection, SqlFailure } from '../../../engine/api.ts';
import { valueText } from '../plan/sql.ts';

const BUCKETS = 65_536;
/** A row is named for this many of the buckets that differ. */
const MAX_EXAMPLES = 3;

export interface ReplaySides {
  /** The clone of blue on which the migrations ran. */
  readonly replay: EngineConnection;
  readonly green: EngineConnection;
  readonly signal: AbortSignal;
}

export interface ComparedQuery {
  readonly sql: string;
  /** What a message calls a result row, and each of its values. */
  readonly noun: string;
  readonly columns: readonly string[];
  /** How many of the first columns identify a row. It is 0 if only all of them do. */
  readonly keyLength: number;
}

export interface RowsCompared {
  /** The number of rows in the replay. */
  readonly rows: number;
  /** Empty if the results are equal. */
  readonly differences: readonly string[];
}

/** A row that the two sides do not have equally often. */
interface Unmatched {
  readonly key: string;
  readonly shown: readonly string[];
  readonly hashes: readonly bigint[];
  /** How many more of it the replay has than green. */
  surplus: number;
}

/** `onRows` gets the number of rows of the replay that have been read. */
export async function compareRows(
  sides: ReplaySides,
  query: ComparedQuery,
  onRows: (rows: number) => void,
): Promise<RowsCompared> {
  const sums = new Map<number, bigint>();
  const counts = { replay: 0, green: 0 };
  await scan(sides, query, (row, sign, bucket) => {
    sums.set(bucket, (sums.get(bucket) ?? 0n) + BigInt(sign) * hashOf(row));
    counts[sign > 0 ? 'replay' : 'green'] += 1;
    onRows(counts.replay);
  });
  const differing = [...sums].flatMap(([bucket, sum]) => (sum === 0n ? [] : [bucket])).slice(0, MAX_EXAMPLES);
  const differences = differing.length === 0 ? [] : await examples(sides, query, differing);
  if (counts.green !== counts.replay)
    differences.push(`its number of ${query.noun}s is ${counts.green}, but ${counts.replay} in the replay`);
  return { rows: counts.replay, differences };
}

async function examples(
  sides: ReplaySides,
  query: ComparedQuery,
  buckets: readonly number[],
): Promise<string[]> {
  const found = new Map(buckets.map((bucket) => [bucket, new Map<bigint, Unmatched>()]));
  await scan(sides, query, (row, sign, bucket) => {
    const rows = found.get(bucket);
    if (rows === undefined) return;
    const hash = hashOf(row);
    const known = rows.get(hash) ?? {
      key: textOfRow(keyOf(query, row)),
      shown: row.map((value) => (Number.isInteger(value) ? (value as number).toFixed(1) : valueText(value))),
      hashes: row.map((value) => hashOf([value])),
      surplus: 0,
    };
    known.surplus += sign;
    if (known.surplus === 0) rows.delete(hash);
    else rows.set(hash, known);
  });
  return [...found.values()].map((rows) => describe(query, [...rows.values()]));
}

function describe({ noun, columns, keyLength }: ComparedQuery, rows: readonly Unmatched[]): string {
  const row = (rows.find(({ surplus }) => surplus > 0) ?? rows[0]) as Unmatched;
  const named = columns.slice(0, keyLength || undefined).map((name, at) => `${name} = ${row.shown[at]}`);
  const subject = `${keyLength > 0 ? 'the' : 'a'} ${noun} with ${named.join(', ')}`;
  if (row.surplus < 0) return `${subject} is not in the replay`;
  const inGreen = rows.find(({ key, surplus }) => key === row.key && surplus < 0);
  if (inGreen === undefined) return `${subject} is in the replay, but is missing`;
  const at = row.hashes.findIndex((hash, column) => hash !== inGreen.hashes[column]);
  return `${subject} has ${columns[at]} = ${inGreen.shown[at]}, but ${row.shown[at]} in the replay`;
}

/** Visits the rows of the replay with the sign 1, and those of green with -1. */
async function scan(
  { replay, green, signal }: ReplaySides,
  query: ComparedQuery,
  visit: (row: Row, sign: 1 | -1, bucket: number) => void,
): Promise<void> {
  const read = (connection: EngineConnection, sign: 1 | -1): Promise<unknown> => {
    const onEvent = (event: BatchEvent): void => {
      if (event.kind === 'step-error') throw new SqlFailure(event.error);
      for (const row of event.kind === 'rows' ? event.rows : [])
        visit(row, sign, bucketOf(keyOf(query, row)));
    };
    return connection.run([stepOf({ sql: query.sql, args: [] }, 0)], {
      ...{ onEvent, signal },
      consistency: 'snapshot',
    });
  };
  for (const outcome of await Promise.allSettled([read(replay, 1), read(green, -1)]))
    if (outcome.status === 'rejected') throw outcome.reason;
  signal.throwIfAborted();
}

function keyOf({ keyLength }: ComparedQuery, row: Row): Row {
  return keyLength === 0 ? row : row.slice(0, keyLength);
}

function hashOf(row: Row): bigint {
  return BigInt(`0x${digest('sha256', textOfRow(row)).slice(0, 32)}`);
}

/** A row's key decides its bucket, so its versions on both sides meet. The hash is FNV-1a. */
function bucketOf(key: Row): number {
  const text = textOfRow(key);
  let hash = 0x811c_9dc5;
  for (let at = 0; at < text.length; at += 1) hash = Math.imul(hash ^ text.charCodeAt(at), 0x0100_0193);
  return (hash >>> 0) % BUCKETS;
}
