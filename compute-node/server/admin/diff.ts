/**
 * The admin routes for diffs, merges and restoring rows. A diff is sent as one JSON object per line
 * (diff/json.ts), ending with `{"kind": "end", …}`, or on request as a changeset of SQLite's session
 * extension.
 */
import type { ServerResponse } from 'node:http';
import type { AccessClient } from '../access/caller.ts';
import { mayRead } from '../access/require.ts';
import type { JsonObject } from '../hrana/json-read.ts';
import { bad, countField, isFlagSet, sendLines, textField } from './http.ts';
import { ChangesetWriter } from '../../diff/changeset.ts';
import type { DiffWish } from '../../diff/differences.ts';
import { firstRows, type RestOfTable } from '../../diff/first-rows.ts';
import type { MergeOutcome } from '../../diff/merge.ts';
import type { RestoreOutcome } from '../../diff/restore-rows.ts';
import {
  type ToldDiffEvent,
  type ToldRow,
  type ToldNumber,
  toldDiffEvent,
  toldNumber,
  toldRow,
} from '../../diff/json.ts';
import type { ConflictPolicy } from '../../engine/api.ts';
import type { ComputeNode } from '../../node.ts';

const CHANGESET_TYPE = 'application/vnd.sqlite3.changeset';
const HIDDEN_VOLUME = '(another volume)';
const POLICIES: readonly ConflictPolicy[] = ['abort', 'ours', 'theirs'];

export interface ToldConflict extends Omit<MergeOutcome['conflicts'][number], 'key' | 'ours' | 'theirs'> {
  readonly key: ToldRow;
  readonly ours: ToldRow | null;
  readonly theirs: ToldRow | null;
}

export interface ToldMerge extends Omit<MergeOutcome, 'conflicts' | 'numbers'> {
  readonly numbers: readonly ToldNumber[];
  readonly conflicts: readonly ToldConflict[];
}

export interface ToldRestore extends Omit<RestoreOutcome, 'differentKeys'> {
  readonly differentKeys: readonly ToldRow[];
}

export async function tellDiff(node: ComputeNode, body: JsonObject, response: ServerResponse): Promise<void> {
  const table = body.table === undefined ? null : textField(body, 'table');
  const wish: DiffWish = { from: textField(body, 'from'), to: textField(body, 'to'), table };
  const rowsPerTable = countField(body, 'rowsPerTable') ?? Number.POSITIVE_INFINITY;
  const format = body.format ?? 'json';
  if (format === 'changeset') return tellChangeset(node, wish, response);
  if (format !== 'json') throw bad('format must be "json" or "changeset"');
  return sendLines(response, toldEvents(node, wish, rowsPerTable, response));
}

async function* toldEvents(
  node: ComputeNode,
  wish: DiffWish,
  rowsPerTable: number,
  response: ServerResponse,
): AsyncGenerator<ToldDiffEvent | RestOfTable> {
  for await (const event of firstRows(node.differences.compare(wish), rowsPerTable)) {
    // The client has disconnected.
    if (response.destroyed) return;
    yield event.kind === 'rest' ? event : toldDiffEvent(event);
  }
}

/**
 * Sends the diff as a changeset. Headers count what a changeset cannot express: schema changes, and rows
 * whose key contains NULL.
 */
async function tellChangeset(node: ComputeNode, wish: DiffWish, response: ServerResponse): Promise<void> {
  const writer = new ChangesetWriter();
  let schemaChanges = 0;
  let rows = 0;
  for await (const event of node.differences.compare(wish)) {
    if (event.kind === 'schema') schemaChanges += 1;
    // The rows of a dropped table need no changes of their own.
    if (event.kind !== 'row' || event.table.shapes[1] === null) continue;
    rows += 1;
    writer.add(event.table, event.change);
  }
  const bytes = writer.bytes();
  response.writeHead(200, {
    'content-type': CHANGESET_TYPE,
    'content-length': bytes.length,
    'tidemark-rows': rows - writer.leftOut,
    'tidemark-left-out': writer.leftOut,
    'tidemark-schema-changes': schemaChanges,
  });
  response.end(bytes);
}

export async function mergeVolumes(
  node: ComputeNode,
  body: JsonObject,
  client: AccessClient,
): Promise<ToldMerge> {
  const wanted = body.policy ?? 'abort';
  const policy = POLICIES.find((known) => known === wanted);
  if (policy === undefined) throw bad(`policy must be one of ${POLICIES.join(', ')}`);
  const outcome = await node.differences.merge({
    from: textField(body, 'from'),
    into: textField(body, 'into'),
    base: body.base === undefined ? null : textField(body, 'base'),
    policy,
    dryRun: isFlagSet(body, 'dryRun'),
  });
  return {
    ...outcome,
    // Two clones have their base in a third volume, which the client may have no role on.
    base: mayRead(client, outcome.base.volume) ? outcome.base : { ...outcome.base, volume: HIDDEN_VOLUME },
    numbers: outcome.numbers.map(toldNumber),
    conflicts: outcome.conflicts.map((conflict) => ({
      ...conflict,
      key: toldRow(conflict.key),
      ours: conflict.ours && toldRow(conflict.ours),
      theirs: conflict.theirs && toldRow(conflict.theirs),
    })),
  };
}

export async function bringRowsBack(node: ComputeNode, body: JsonObject): Promise<ToldRestore> {
  const outcome = await node.differences.restoreRows({
    from: textField(body, 'from'),
    select: textField(body, 'select'),
    overwrite: isFlagSet(body, 'overwrite'),
    dryRun: isFlagSet(body, 'dryRun'),
  });
  return { ...outcome, differentKeys: outcome.differentKeys.map(toldRow) };
}
