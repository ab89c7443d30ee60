/**
 * Works out how green must follow blue in an online migration, from the SQL and an empty copy of the schema. It takes
 * no longer for more rows. This folder runs in the client's process, and this file is its only entry.
 */
import { closing } from '../../../../src/base/cleanup.ts';
import { type ErrorCode, TidemarkError } from '../../../../src/base/errors.ts';
import { SqlFailure } from '../../../engine/api.ts';
import { firstWords } from '../../../engine/sql/words.ts';
import type { FollowRequest, UncomparedColumn } from '../api.ts';
import { withConnection } from '../plan/sql.ts';
import { StaleIndex } from '../rules/index-inputs.ts';
import { type CheckedRules, checkRules } from '../rules/rules.ts';
import { NeedsMapBack } from '../rules/way-back.ts';
import { EmptyCopy, type SchemaDefinition } from './empty-copy.ts';
import { RequestBuilder } from './request.ts';
import { Trace } from './trace.ts';
import type { PlacedStatement } from './traced-table.ts';
import { uncomparedColumns } from './uncompared.ts';

export interface Analysis {
  /** The user's options, and what the SQL proves. */
  readonly request: FollowRequest;
  /** What may make the command fail, or a rollback lose writes. */
  readonly warnings: readonly string[];
}

export class RejectedStatement extends TidemarkError {
  readonly statement: PlacedStatement;

  constructor(code: ErrorCode, statement: PlacedStatement, message: string, nextStep: string) {
    super(code, message, { nextStep });
    this.statement = statement;
  }
}

interface Traced {
  readonly before: EmptyCopy;
  readonly after: EmptyCopy;
  readonly trace: Trace;
}

/** Rejects with RejectedStatement, or with the reason why `follow` would refuse. */
export async function analyze(
  schema: readonly SchemaDefinition[],
  statements: readonly PlacedStatement[],
  given: FollowRequest,
  journal: string,
): Promise<Analysis> {
  return withTrace(schema, statements, async (traced) => {
    const builder = new RequestBuilder(traced.trace, traced.after.schema(), given, journal);
    const request = builder.build();
    const warnings = [...builder.warnings];
    for (const { place, reason, inputs } of request.online?.unproven ?? [])
      warnings.push(
        `${place}: the statement ${reason}. If clients write to ${inputs.map((name) => `'${name}'`).join(', ')} meanwhile, the command may fail and change nothing.`,
      );
    try {
      const { obstacle } = await tryRules(traced, request);
      const advice =
        obstacle instanceof NeedsMapBack ? obstacle.adviceFor('this command') : obstacle?.nextStep;
      if (obstacle !== null)
        warnings.push(
          `A rollback would discard the writes made after the switch: ${obstacle.message}. ${advice}`,
        );
      return { request, warnings };
    } catch (error) {
      if (!(error instanceof StaleIndex) || traced.trace.blue.has(error.index)) throw error;
      // As green's own, the new index counts as unproven.
      return analyze(schema, statements, { ...given, own: [...given.own, error.index] }, journal);
    }
  });
}

function tryRules({ before, after }: Traced, request: FollowRequest): Promise<CheckedRules> {
  const [history, startMicros] = [{ steps: [], direction: 'forward' } as const, Date.now() * 1_000];
  return withConnection(before, { readonly: true }, (base) =>
    withConnection(after, { readonly: true }, (green) =>
      checkRules(after, { base, green, history, startMicros }, request),
    ),
  );
}

/** Returns the columns that a replay cannot compare. */
export function findUncompared(
  schema: readonly SchemaDefinition[],
  statements: readonly PlacedStatement[],
): Promise<readonly UncomparedColumn[]> {
  return withTrace(schema, statements, async ({ trace, after }) =>
    uncomparedColumns(trace.tables, after.schema()),
  );
}

async function withTrace<T>(
  schema: readonly SchemaDefinition[],
  statements: readonly PlacedStatement[],
  work: (traced: Traced) => Promise<T>,
): Promise<T> {
  const rollback = statements.find(({ sql }) => firstWords(sql, 1)[0] === 'ROLLBACK');
  if (rollback !== undefined) {
    const nextStep = 'Remove it with the statements that it undoes, or run the migration without --online.';
    throw new RejectedStatement(
      'MIGRATION_REFUSED',
      rollback,
      'a deployment cannot follow ROLLBACK TO',
      nextStep,
    );
  }
  using before = closing(await EmptyCopy.open(schema));
  using after = closing(await EmptyCopy.open(schema));
  const trace = new Trace(after);
  for (const statement of statements) {
    try {
      trace.add(statement);
    } catch (cause) {
      if (!(cause instanceof SqlFailure)) throw cause;
      const nextStep =
        'The statement fails on an empty copy of the schema. Correct it, and run the command again.';
      throw new RejectedStatement(cause.error.code as ErrorCode, statement, cause.message, nextStep);
    }
  }
  trace.finish();
  return await work({ before, after, trace });
}
