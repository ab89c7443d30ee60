/** Helps to read and write the SQL of a deployment, and describes rows in its messages. */
import { closing } from '../../../../src/base/cleanup.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { type Row, runQueries } from '../../../engine/volume/queries.ts';
import type { Engine, EngineConnection, SqlValue } from '../../../engine/api.ts';
import { isSameName, quoted } from '../../../engine/sql/names.ts';

export type Connectable = Pick<Engine, 'connect'>;

export const START_AGAIN =
  'Undo that change, or end the deployment with `tidemark deploy finish`, and create a new one or use `tidemark migrate`.';
export const OR_MIGRATE = 'Otherwise, run the migration with `tidemark migrate`.';
export const FINISH_AND_MIGRATE =
  'end the deployment with `tidemark deploy finish`, and run the migration with `tidemark migrate`.';
export const AFTER_DIFFERENCES = `Where the migration changed rows, repeat \`tidemark deploy follow\` with a --map that does the same, or with --own for a table that blue does not write. If neither fits, ${FINISH_AND_MIGRATE}`;
const MAX_SHOWN_CHARS = 60;

export function placeholders(count: number): string {
  return Array.from({ length: count }, () => '?').join();
}

export function hasName(names: readonly string[], name: string): boolean {
  return names.some((other) => isSameName(other, name));
}

/** Returns the rows of the last statement. */
export async function runAll(
  connection: EngineConnection,
  ...statements: readonly string[]
): Promise<readonly Row[]> {
  if (statements.length === 0) return [];
  const results = await runQueries(
    connection,
    statements.map((sql) => ({ sql, args: [] })),
  );
  return results.at(-1) ?? [];
}

/** Runs `work` on a new connection and closes it, which rolls back whatever `work` has not committed. */
export async function withConnection<T>(
  engine: Connectable,
  { readonly }: { readonly readonly: boolean },
  work: (connection: EngineConnection) => Promise<T>,
): Promise<T> {
  await using connection = closing(await engine.connect({ readonly, isInternal: true }));
  return await work(connection);
}

export function pick<T>(values: readonly T[], indexes: readonly number[]): readonly T[] {
  return indexes.map((index) => values[index] as T);
}

/** Returns text such as `id = 3, email = 'a@b.c'`. */
export function keyText(columns: readonly string[], values: Row): string {
  return columns.map((column, index) => `${column} = ${valueText(values[index] ?? null)}`).join(', ');
}

export function valueText(value: SqlValue): string {
  if (value === null) return 'NULL';
  if (typeof value !== 'string' && !(value instanceof Uint8Array)) return String(value);
  const start = value.slice(0, MAX_SHOWN_CHARS);
  const rest = value.length > MAX_SHOWN_CHARS ? '…' : '';
  return typeof start === 'string'
    ? `'${start.toWellFormed().replaceAll("'", "''")}${rest}'`
    : `x'${Buffer.from(start).toString('hex')}${rest}'`;
}

/** Returns `--own` for a table, as it is typed in a shell. */
export function ownOption(table: string): string {
  return `--own ${shellWord(table)}`;
}

export function seededOption(table: string): string {
  return `--seeded ${shellWord(table)}`;
}

/** Returns `--map` or `--map-back` with an example, as it is typed in a shell. */
export function mapOption(
  flag: '--map' | '--map-back',
  target: string,
  results: string,
  source: string,
): string {
  return `${flag} ${shellWord(`${target}=SELECT ${results} FROM ${shownName(source)}`)}`;
}

/** Quotes a name in an example of SQL, unless it is a single word. */
export function shownName(name: string): string {
  return /^[\p{L}_][\p{L}\p{N}_]*$/u.test(name) ? name : quoted(name);
}

export function shellWord(text: string): string {
  return /^[\p{L}\p{N}_]+$/u.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/** The error for a schema or a map that cannot be followed. */
export function cannotFollow(reason: string, nextStep: string): TidemarkError {
  return new TidemarkError('UNSUPPORTED', reason, { nextStep });
}

/** The error for a change that the standby cannot apply. */
export function halted(reason: string, nextStep = START_AGAIN): TidemarkError {
  return new TidemarkError('DEPLOYMENT_HALTED', reason, { nextStep });
}
