/**
 * The admin routes for diffs, merges, undos and restoring rows. A diff is sent as one JSON object per line
 * (diff/json.ts), ending with `{"kind": "end", …}`, or on request as a changeset of SQLite's session
 * extension.
 */
import type { ServerResponse } from 'node:http';
import * as v from 'valibot';
import { splitPointInTime } from '../../../../src/timeline/point-in-time.ts';
import { changesetOf } from '../changeset.ts';
import type { Differences, DiffOptions } from '../differences.ts';
import { firstRows, type RestOfTable } from '../first-rows.ts';
import { findOldNames } from '../identity/renames.ts';
import {
  type DiffEventJson,
  diffEventToJson,
  type NumberJson,
  numberToJson,
  type RowJson,
  rowToJson,
} from '../json.ts';
import { merge } from '../merge/merge.ts';
import type { MergeOutcome } from '../merge/outcome.ts';
import { undo } from '../merge/undo.ts';
import { tableFollower } from '../migration/follow-table.ts';
import type { NewId } from '../new-ids.ts';
import type { RestoreOutcome } from '../restore-rows.ts';
import type { TableOutcome } from '../restore-writes.ts';
import { mayRead } from '../../../server/access/require.ts';
import { count, offByDefault, oneOf, text, texts } from '../../../server/admin/body.ts';
import { jsonLines, type RouteContext, route, Streamed } from '../../../server/admin/route.ts';

const CHANGESET_TYPE = 'application/vnd.sqlite3.changeset';
const HIDDEN_VOLUME = '(another volume)';
const SEEN_STATE = v.object({ volume: text, lsn: count });
const EXPECTED = v.object({
  volume: text,
  lsn: v.optional(count),
  from: v.optional(SEEN_STATE),
  digest: v.optional(text),
});
const DECLARATIONS = { asIs: offByDefault, renames: texts, drops: texts, expect: v.optional(EXPECTED) };
const MERGE_OPTIONS = {
  policy: v.nullish(oneOf(['abort', 'ours', 'theirs']), 'abort'),
  dryRun: offByDefault,
  ...DECLARATIONS,
};

export const DIFF_ROUTES = {
  // `from` and `to` are VOLUME or VOLUME@WHEN.
  'POST /-/diff': route({
    what: 'compares two points in time',
    need: { body: { from: 'read', to: 'read' } },
    isRead: true,
    present: true,
    accesses: { from: 'read', to: 'read' },
    body: v.object({
      from: text,
      to: text,
      table: v.optional(text),
      rowsPerTable: v.optional(count),
      format: v.nullish(oneOf(['json', 'changeset']), 'json'),
    }),
    handle: ({
      node,
      signal,
      body: { from, to, table = null, rowsPerTable = Number.POSITIVE_INFINITY, format },
    }) =>
      format === 'json'
        ? jsonLines((isAbandoned) =>
            eventsToJson(node.features.diff.until(signal), { from, to, table }, rowsPerTable, isAbandoned),
          )
        : new Streamed((response) =>
            sendChangeset(node.features.diff.until(signal), { from, to, table }, response),
          ),
  }),
  'POST /-/merge': route({
    what: 'merges changes into a volume',
    need: { body: { from: 'read', into: 'branch' }, optional: { base: 'read' } },
    accesses: { from: 'read', base: 'read', into: 'write' },
    body: v.object({
      from: text,
      into: text,
      base: v.optional(text),
      ...MERGE_OPTIONS,
      journals: texts,
    }),
    forward: 'primary',
    handle: ({ body, ...call }) =>
      mergeInto(body.into, call, (differences) => merge(differences, { ...body, base: body.base ?? null })),
  }),
  // With `firstLsn`, it reverts every commit from that one through `lsn`.
  'POST /-/undo': route({
    what: 'reverts a commit',
    need: { body: { volume: 'branch' } },
    accesses: { volume: 'write' },
    body: v.object({
      volume: text,
      lsn: count,
      firstLsn: v.optional(count),
      newIds: offByDefault,
      ...MERGE_OPTIONS,
    }),
    forward: 'primary',
    handle: ({ body, ...call }) => mergeInto(body.volume, call, (differences) => undo(differences, body)),
  }),
  'POST /-/restore-rows': route({
    what: 'restores rows from a point in time',
    need: { body: { from: 'write' } },
    accesses: { from: 'write' },
    body: v.object({
      from: text,
      select: text,
      overwrite: offByDefault,
      newIds: offByDefault,
      exact: offByDefault,
      dryRun: offByDefault,
      ...DECLARATIONS,
    }),
    forward: 'primary',
    handle: async ({ node, client: { tenant, binding }, body, signal }): Promise<RestoreJson> => {
      const beforeCommit = async (): Promise<unknown> => binding && node.tokens.check(binding);
      const differences = node.features.diff.until(signal);
      const follow = tableFollower(differences, splitPointInTime(body.from).name, body);
      const outcome = await differences.restoreRows({ ...body, tenant, signal, beforeCommit }, follow);
      const rowsWritten = outcome.applied ? outcome.inserted + outcome.overwritten + outcome.deleted : 0;
      node.usage?.countRows(splitPointInTime(body.from).name, outcome.found, rowsWritten);
      const newIds = outcome.newIds?.map(newIdToJson);
      return { ...outcome, ...tableToJson(outcome), tables: outcome.tables?.map(tableToJson), newIds };
    },
  }),
};

export interface ConflictJson extends Omit<MergeOutcome['conflicts'][number], 'key' | 'ours' | 'theirs'> {
  readonly key: RowJson;
  readonly ours: RowJson | null;
  readonly theirs: RowJson | null;
}

/** An id beyond 2^53 is a string. */
export interface NewIdJson {
  readonly table: string;
  readonly from: number | string;
  readonly to: number | string;
}

/** A node of the previous release leaves out `seen` and `takenIds`. */
export interface MergeJson extends Omit<MergeOutcome, 'conflicts' | 'numbers' | 'newIds'> {
  readonly newIds?: readonly NewIdJson[] | undefined;
  readonly numbers: readonly NumberJson[];
  readonly conflicts: readonly ConflictJson[];
}

interface RestoredTableJson extends Omit<TableOutcome, 'differentKeys'> {
  readonly differentKeys: readonly RowJson[];
}

export interface RestoreJson extends RestoredTableJson, Pick<RestoreOutcome, 'applied' | 'lsn' | 'seen'> {
  readonly newIds?: readonly NewIdJson[] | undefined;
  readonly tables?: readonly RestoredTableJson[] | undefined;
}

function newIdToJson({ table, from, to }: NewId): NewIdJson {
  const toJson = (id: bigint): number | string =>
    Number.isSafeInteger(Number(id)) ? Number(id) : String(id);
  return { table, from: toJson(from), to: toJson(to) };
}

function tableToJson(outcome: TableOutcome): RestoredTableJson {
  return { ...outcome, differentKeys: outcome.differentKeys.map(rowToJson) };
}

async function* eventsToJson(
  differences: Differences,
  options: DiffOptions,
  rowsPerTable: number,
  isAbandoned: () => boolean,
): AsyncGenerator<DiffEventJson | RestOfTable> {
  for await (const event of firstRows(differences.compare(options, findOldNames), rowsPerTable)) {
    if (isAbandoned()) return;
    yield event.kind === 'rest' ? event : diffEventToJson(event);
  }
}

async function sendChangeset(
  differences: Differences,
  options: DiffOptions,
  response: ServerResponse,
): Promise<void> {
  const { bytes, rows } = await changesetOf(
    differences.compare({ ...options, needsValues: true }, findOldNames),
  );
  response.writeHead(200, {
    'content-type': CHANGESET_TYPE,
    'content-length': bytes.length,
    'tidemark-rows': rows,
  });
  response.end(bytes);
}

async function mergeInto(
  volume: string,
  {
    node: {
      features: { diff: differences },
      usage,
    },
    client,
    signal,
  }: Pick<RouteContext, 'node' | 'client' | 'signal'>,
  run: (differences: Differences) => Promise<MergeOutcome>,
): Promise<MergeJson> {
  const outcome = await differences.context.volumes.keepOpen(volume, () => run(differences.until(signal)));
  const rows = outcome.tables.reduce((sum, one) => sum + one.inserts + one.updates + one.deletes, 0);
  usage?.countRows(volume, rows, outcome.applied ? rows : 0);
  return {
    ...outcome,
    // Two clones have their base in a third volume, which the client may have no role on.
    base: mayRead(client, outcome.base.volume) ? outcome.base : { ...outcome.base, volume: HIDDEN_VOLUME },
    newIds: outcome.newIds?.map(newIdToJson),
    numbers: outcome.numbers.map(numberToJson),
    conflicts: outcome.conflicts.map((conflict) => ({
      ...conflict,
      key: rowToJson(conflict.key),
      ours: conflict.ours && rowToJson(conflict.ours),
      theirs: conflict.theirs && rowToJson(conflict.theirs),
    })),
  };
}
