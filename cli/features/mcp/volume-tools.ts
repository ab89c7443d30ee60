/** The tools that use the admin API. Apart from `create_clone`, they call only routes that read. */
import { checkVolume } from '../../../client/remote/target.ts';
import { endedBefore } from '../../../client/remote/unreachable.ts';
import { CHANGE_KINDS, type ChangeKind } from '../../../compute-node/features/changes/log/entries.ts';
import type { InsightsReport } from '../../../compute-node/features/insights/report.ts';
import { badRequest, type TidemarkError } from '../../../src/base/errors.ts';
import { formatTime } from '../../../src/timeline/point-in-time.ts';
import { durationMs } from '../../terminal/points-in-time.ts';
import { countParameter, PLACE, type Place, type ToolCall, textParameter, tool } from './tool.ts';

const DEFAULT_LIMIT = 20;
const MAX_LIMIT = 200;
/** This is fewer than a compute node reports, so the tool can tell whether there are more. */
const MAX_STATEMENTS = 100;
const INSIGHTS_KEPT = '1h';
/** A commit that changes every table must still fit into a result. */
const MAX_DETAILS = 10;
/** The rows of a diff may fill this much of a result. The rest is kept for the counts of later tables. */
const DIFF_ROWS_SHARE = 0.7;

interface LogInput extends Place {
  readonly since?: string;
  readonly table?: string;
  readonly kind?: ChangeKind;
  readonly min_rows?: number;
  readonly limit?: number;
}

interface DiffInput {
  readonly to: string;
  readonly from?: string;
  readonly table?: string;
  readonly limit?: number;
}

export const VOLUME_TOOLS = {
  list_volumes: tool<{ readonly prefix?: string }>({
    description:
      'Lists the volumes (SQLite databases), with the parent of each clone, and says which are writable.',
    parameters: { prefix: textParameter('Only the volumes whose names begin with this.') },
    effect: 'reads',
    run: async ({ prefix = '' }, { sandbox, budget, signal }) => {
      const volumes: object[] = [];
      for (const node of await sandbox.volumes(signal)) {
        if (!node.name.startsWith(prefix)) continue;
        budget.add(volumes, {
          name: node.name,
          writable: sandbox.isWritable(node),
          cloneOf: node.parent?.name,
          expiresAt: timeOf(node.expiresAtMicros),
          historyWindowMs: node.windowMs,
        });
      }
      return { default: sandbox.defaultVolume, volumes };
    },
  }),
  top_statements: tool<{ readonly volume?: string; readonly last?: string; readonly limit?: number }>({
    description:
      'Lists the statements that took the most time on a volume, by pattern and without their values, with what they waited for.',
    parameters: {
      volume: PLACE.volume,
      last: textParameter(`The period to report, up to ${INSIGHTS_KEPT}. The default is 15m.`),
      limit: countParameter(`The number of statements. The default is ${DEFAULT_LIMIT}.`, MAX_STATEMENTS),
    },
    effect: 'reads',
    run: async ({ volume, last = '15m', limit = DEFAULT_LIMIT }, call) => {
      const { sandbox, budget, signal } = call;
      if (durationMs(last) > durationMs(INSIGHTS_KEPT))
        throw badRequest(`"last" must be at most ${INSIGHTS_KEPT}, because older statements are not kept`);
      const [admin, name] = [sandbox.admin(signal), nameOf(volume, call)];
      const query = { volume: name, from: Date.now() - durationMs(last) };
      const report = (await admin.call('GET /-/insights', { query })) as InsightsReport;
      // A misspelled name must not look like an idle volume. This route fails if there is no such volume.
      if (report.statements.length === 0) await admin.call('GET /-/volumes/NAME/settings', { names: [name] });
      const statements: object[] = [];
      for (const statement of report.statements.slice(0, limit)) budget.add(statements, statement);
      if (report.statements.length > limit) budget.note(`Only the first ${limit} statements are listed.`);
      if (report.isPartial)
        budget.note('Not every compute node could be asked, so statements may be missing.');
      return { statements };
    },
  }),
  find_commits: tool<LogInput>({
    description:
      'Lists the commits of a volume, newest first, with what each one changed. To see the rows of one, call diff from ' +
      'VOLUME@lsn:PREVIOUS_LSN to VOLUME@lsn:LSN. Unless "next" is null, pass it as "at" to search older commits.',
    parameters: {
      ...PLACE,
      since: textParameter('The point in time at which the search stops, such as -1h.'),
      table: textParameter('Only commits that changed this table.'),
      kind: { type: 'string', enum: CHANGE_KINDS, description: 'Only commits with this kind of change.' },
      min_rows: {
        type: 'integer',
        minimum: 1,
        description: 'Only commits that changed at least this many rows.',
      },
      limit: countParameter(`The number of commits. The default is ${DEFAULT_LIMIT}.`, MAX_LIMIT),
    },
    effect: 'reads',
    run: findCommits,
  }),
  create_clone: tool<Place>({
    description:
      'Creates a writable copy of a volume at once, whatever its size, and returns its name. Changes to the clone never ' +
      'reach the original. The clone is dropped at "expiresAt".',
    parameters: PLACE,
    effect: 'adds',
    run: async ({ volume, at }, { sandbox, signal }) => {
      const { name, from, expiresAtMicros } = await sandbox.createClone(
        volume ?? sandbox.defaultVolume,
        at,
        signal,
      );
      return { name, from: `${from.name}@lsn:${from.point.lsn}`, expiresAt: timeOf(expiresAtMicros) };
    },
  }),
  diff: tool<DiffInput>({
    description:
      'Compares two states of a volume, or a clone with its parent. Returns the schema changes, the number of changed ' +
      'rows in each table, and the first of those rows.',
    parameters: {
      to: textParameter('The later state: VOLUME, or VOLUME@WHEN such as main@-15m or main@lsn:123.'),
      from: textParameter(
        'The earlier state. If "to" is a clone, the default is the state that it was cloned from.',
      ),
      table: textParameter('Only this table.'),
      limit: countParameter(
        `The number of rows to show of each table. The default is ${DEFAULT_LIMIT}.`,
        MAX_LIMIT,
      ),
    },
    required: ['to'],
    effect: 'reads',
    run: diff,
  }),
};

async function findCommits(input: LogInput, call: ToolCall): Promise<object> {
  const { sandbox, budget, signal } = call;
  const { volume, min_rows: minRows, limit = DEFAULT_LIMIT, ...filter } = input;
  const request = { names: [nameOf(volume, call)], query: { ...filter, 'min-rows': minRows, limit } };
  const commits: object[] = [];
  const first = (changes: readonly object[]): readonly object[] => {
    if (changes.length > MAX_DETAILS)
      budget.note(`A commit lists at most ${MAX_DETAILS} changes of each sort; diff shows all.`);
    return changes.slice(0, MAX_DETAILS);
  };
  for await (const line of sandbox.admin(signal).lines('GET /-/volumes/NAME/log', request)) {
    if (line.kind === 'end') {
      if (line.next !== null) budget.note('Older commits were not searched.');
      return { commits, next: line.next, switch: line.switch };
    }
    if (line.kind !== 'commit') continue;
    const { kind: _, committedAtMicros, tables, schema, numbers, ...entry } = line;
    const details = { tables: first(tables), schema: first(schema), numbers: first(numbers) };
    if (!budget.add(commits, { committedAt: timeOf(committedAtMicros), ...entry, ...details }))
      return { commits, next: `lsn:${line.lsn}` };
  }
  throw endedEarly();
}

async function diff({ to, from, table, limit = DEFAULT_LIMIT }: DiffInput, call: ToolCall): Promise<object> {
  const { sandbox, budget, signal } = call;
  const body = { from: from ?? (await originOf(to, call)), to, table, rowsPerTable: limit };
  const [schema, tables, rows]: [object[], object[], object[]] = [[], [], []];
  let current: { readonly head: object; inserts: number; updates: number; deletes: number } | null = null;
  for await (const line of sandbox.admin(signal).lines('POST /-/diff', { body })) {
    if (current !== null && (line.kind === 'table' || line.kind === 'end')) {
      const { head, ...counts } = current;
      budget.add(tables, { ...head, ...counts });
    }
    if (line.kind === 'end') return { schema, tables, rows };
    if (line.kind === 'schema' || line.kind === 'number') budget.add(schema, line);
    else if (line.kind === 'table') {
      const { kind: _, ...head } = line;
      current = { head, inserts: 0, updates: 0, deletes: 0 };
    } else if (current !== null && line.kind === 'rest') {
      for (const count of ['inserts', 'updates', 'deletes'] as const) current[count] += line[count];
      budget.note(`"rows" has at most ${limit} rows of each table, and "tables" counts all.`);
    } else if (current !== null && line.kind !== 'rest') {
      current[`${line.kind}s`] += 1;
      budget.add(rows, line, DIFF_ROWS_SHARE);
    }
  }
  throw endedEarly();
}

/** Returns the state that a clone began with. Its parent's later commits are no changes of the clone. */
async function originOf(state: string, { sandbox, signal }: ToolCall): Promise<string> {
  const [name] = state.split('@');
  const parent = (await sandbox.volumes(signal)).find((node) => node.name === name)?.parent;
  if (parent != null) return `${parent.name ?? name}@lsn:${parent.lsn}`;
  throw badRequest(`there is no clone named '${name}'`, {
    nextStep: 'Specify the state to compare with as "from".',
  });
}

function nameOf(volume: string | undefined, { sandbox }: ToolCall): string {
  const name = volume ?? sandbox.defaultVolume;
  checkVolume(name);
  return name;
}

function timeOf(micros: number | null | undefined): string | undefined {
  return micros == null ? undefined : formatTime(micros);
}

function endedEarly(): TidemarkError {
  return endedBefore('it was complete', 'UNAVAILABLE', 'Call the tool again.');
}
