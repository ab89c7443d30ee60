/** Works out how green must follow blue, from the SQL and an empty copy of the schema. It takes no longer for more rows. */
import type { FollowRequest } from '../../../compute-node/deploy/api.ts';
import { withConnection } from '../../../compute-node/deploy/plan/sql.ts';
import type { UncomparedColumn } from '../../../compute-node/deploy/replay/compare.ts';
import { StaleIndex } from '../../../compute-node/deploy/rules/index-inputs.ts';
import { checkRules } from '../../../compute-node/deploy/rules/rules.ts';
import { NeedsMapBack } from '../../../compute-node/deploy/rules/way-back.ts';
import { SqlFailure } from '../../../compute-node/engine/api.ts';
import type { ErrorCode } from '../../../src/base/errors.ts';
import { FileError } from '../formats/errors.ts';
import { type Definition, EmptyCopy } from './empty-copy.ts';
import { NeedsMap } from './refusal.ts';
import { RequestBuilder, type Traced } from './request.ts';
import { Trace } from './trace.ts';
import { markSharedDraws, type PlacedStatement } from './traced-table.ts';
import { uncomparedColumns } from './uncompared.ts';

export interface Analysis {
  /** The user's options, and what the SQL proves. */
  readonly request: FollowRequest;
  /** What neither the maps nor the replay can guarantee. */
  readonly warnings: readonly string[];
}

/** Rejects with NeedsMap, or with the reason why SQLite rejects a statement or `follow` would refuse. */
export function analyze(
  schema: readonly Definition[],
  statements: readonly PlacedStatement[],
  given: FollowRequest,
  journal: string,
): Promise<Analysis> {
  return withTrace(schema, statements, async (traced) => {
    const builder = new RequestBuilder(traced, given, journal);
    const request = builder.build();
    const { obstacle } = await withConnection(traced.before, { readonly: true }, (base) =>
      withConnection(traced.after, { readonly: true }, (green) =>
        checkRules(
          traced.after,
          { base, green, history: { steps: [], direction: 'forward' }, startMicros: Date.now() * 1_000 },
          request,
        ),
      ),
    ).catch((error: unknown) => {
      throw asGap(error, traced.trace) ?? error;
    });
    if (obstacle === null) return { request, warnings: builder.warnings };
    const advice = obstacle instanceof NeedsMapBack ? obstacle.adviceFor('this command') : obstacle.nextStep;
    const ofRollback = `A rollback would discard the writes made after the switch: ${obstacle.message}. ${advice}`;
    return { request, warnings: [...builder.warnings, ofRollback] };
  });
}

/** Adds the statement to the refusal of an index that the migration fills, and that its triggers cannot keep current. */
function asGap(error: unknown, { tables }: Trace): NeedsMap | null {
  if (!(error instanceof StaleIndex)) return null;
  const index = tables.find(({ name }) => name === error.index);
  if (index?.writtenBy == null) return null;
  const statement = index.writtenBy;
  const need = {
    column: null,
    statement,
    obstacle: { statement, reason: `fills it only once: ${error.message}` },
  };
  return new NeedsMap([
    { table: index.name, inputs: [...index.inputs], need, map: null, hasMap: false, losesValues: false },
  ]);
}

/** Returns the columns that a replay cannot compare. */
export function findUncompared(
  schema: readonly Definition[],
  statements: readonly PlacedStatement[],
): Promise<readonly UncomparedColumn[]> {
  return withTrace(schema, statements, async ({ trace, after }) =>
    uncomparedColumns(trace.tables, after.schema()),
  );
}

async function withTrace<T>(
  schema: readonly Definition[],
  statements: readonly PlacedStatement[],
  work: (traced: Traced) => Promise<T>,
): Promise<T> {
  const [before, after] = [await EmptyCopy.open(schema), await EmptyCopy.open(schema)];
  try {
    const trace = new Trace(after);
    for (const statement of statements) {
      try {
        trace.add(statement);
      } catch (cause) {
        if (!(cause instanceof SqlFailure)) throw cause;
        const nextStep =
          'The statement fails on an empty copy of the schema. Correct it, and run the command again.';
        const { file, line } = statement;
        throw new FileError(cause.error.code as ErrorCode, { file, line }, cause.message, nextStep, cause);
      }
    }
    markSharedDraws(trace.tables);
    return await work({ before, after, trace });
  } finally {
    before.close();
    after.close();
  }
}
