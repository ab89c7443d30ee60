/** Wraps a client's connection, and writes each statement to the audit log when it has finished. A description runs nothing, and is left out. */
import { VOLUME_NAME_PATTERN } from '../../../src/base/limits.ts';
import type {
  EngineConnection,
  BatchEvent,
  BatchResult,
  RunOptions,
  Statement,
  Step,
} from '../../engine/api.ts';
import { SqlFailure } from '../../engine/api.ts';
import { statementsIn } from '../../engine/sql/script.ts';
import { firstWords, verbOf } from '../../engine/sql/words.ts';
import type { Act } from '../../server/http/request-observer.ts';
import { reportError } from '../../session/errors.ts';
import type { ResolveVolume } from '../../session/volume-sessions.ts';
import { splitScript, timelineStatementKind } from '../../timelines/sql/find.ts';
import { parseTimelineStatement } from '../../timelines/sql/parse.ts';
import { neededRoles } from '../../timelines/sql/results.ts';
import { WrappedConnection } from '../../volumes/wrapped-engine.ts';
import type { AuditLog } from './audit-log.ts';

/** After these keywords, the audit record also names the type of object. */
const WITH_OBJECT = new Set(['CREATE', 'DROP', 'ALTER', 'SHOW']);
/** These keywords are skipped before the type of object. */
const MODIFIERS = new Set(['TEMP', 'TEMPORARY', 'UNIQUE', 'VIRTUAL']);
/** Longer scripts are not split into statements. */
const MAX_SCRIPT_LENGTH = 256 * 1024;
const MAX_TEXT_LENGTH = 4_096;

/** Wraps `resolve` so that every connection is audited. */
export function auditing(resolve: ResolveVolume, log: AuditLog): ResolveVolume {
  return async (name, connectOptions) => {
    const sessions = await resolve(name, connectOptions);
    const { name: client = 'anonymous', from = null } = connectOptions.client ?? {};
    const who = { client, from, volumes: [sessions.name] };
    return {
      ...sessions,
      connect: async () => new AuditedConnection(await sessions.connect(), log, who),
    };
  };
}

class AuditedConnection extends WrappedConnection {
  readonly #log: AuditLog;
  readonly #who: Pick<Act, 'client' | 'from' | 'volumes'>;

  constructor(inner: EngineConnection, log: AuditLog, who: Pick<Act, 'client' | 'from' | 'volumes'>) {
    super(inner);
    this.#log = log;
    this.#who = who;
  }

  override async run(steps: readonly Step[], options: RunOptions): Promise<BatchResult> {
    const outcomes = new Map<number, string | null>();
    const onEvent = (event: BatchEvent): void | Promise<void> => {
      if (event.kind === 'step-end') outcomes.set(event.step, 'ok');
      if (event.kind === 'step-error') outcomes.set(event.step, event.error.code);
      if (event.kind === 'step-skipped') outcomes.set(event.step, null);
      return options.onEvent(event);
    };
    let failure: string | null = null;
    try {
      return await super.run(steps, { ...options, onEvent });
    } catch (error) {
      failure = reportError(error).code;
      throw error;
    } finally {
      for (const [i, { statement }] of steps.entries()) {
        const own = outcomes.get(i);
        // If the batch fails, a step that reported success may not be durable.
        const outcome = own === 'ok' || own === undefined ? (failure ?? own) : own;
        if (outcome != null)
          this.#record(actOf(statement.sql), outcome, statement.sql, volumesNamedIn(statement));
      }
    }
  }

  override async runScript(sql: string, options: Omit<RunOptions, 'onEvent'>): Promise<BatchResult> {
    let outcome = 'ok';
    try {
      return await super.runScript(sql, options);
    } catch (error) {
      outcome = reportError(error).code;
      throw error;
    } finally {
      const parts = splitScript(sql) ?? [];
      const named = parts.flatMap(({ text }) => volumesNamedIn({ sql: text, args: [], namedArgs: [] }));
      this.#record(scriptActs(sql), outcome, sql, named);
    }
  }

  #record(act: string, outcome: string, sql: string, named: readonly string[] = []): void {
    const text = this.#log.hasTexts ? { sql: sql.slice(0, MAX_TEXT_LENGTH) } : {};
    const volumes = [...new Set([...this.#who.volumes, ...named])];
    this.#log.record({ ...this.#who, volumes, act, outcome, ...text });
  }
}

/** Returns the volumes that a timeline statement names, which the record of its route would have too. */
function volumesNamedIn(statement: Pick<Statement, 'sql' | 'args' | 'namedArgs'>): readonly string[] {
  if (timelineStatementKind(statement.sql) === null) return [];
  try {
    const names = neededRoles(parseTimelineStatement(statement), '').map(([name]) => name);
    return names.filter((name) => VOLUME_NAME_PATTERN.test(name));
  } catch (error) {
    if (error instanceof SqlFailure) return [];
    throw error;
  }
}

/** Returns the kind of statement, such as `CREATE TABLE` or `INSERT`, without names or values. */
function actOf(sql: string): string {
  const [first = '?', ...more] = firstWords(sql, 4);
  if (first === 'WITH') return verbOf(sql.slice(0, MAX_SCRIPT_LENGTH));
  if (!WITH_OBJECT.has(first)) return first;
  const object = more.find((word) => !MODIFIERS.has(word));
  return object === undefined ? first : `${first} ${object}`;
}

/** Lists the distinct kinds of statement in a script. */
function scriptActs(sql: string): string {
  if (sql.length > MAX_SCRIPT_LENGTH) return 'a script';
  const acts = new Set(Iterator.from(statementsIn(sql)).map((statement) => actOf(statement.sql)));
  return [...acts].join(', ') || '?';
}
