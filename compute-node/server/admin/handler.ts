/**
 * A compute node's admin API, which the `tidemark` command calls. It is under `/-/`, since no volume can be
 * named `-`. Bodies are JSON. An error is `{code, message, nextStep}` with the status from error-codes.ts.
 * `?own=true` limits a request to the receiving node, which is how compute nodes query each other.
 * timelines.ts lists the routes for timelines.
 *
 *   GET  /-/me                          {role, volumes, canWrite, canAdminister, …}: the client's rights;
 *                                       ?volume=NAME for one volume
 *   GET  /-/status                      the cluster as this compute node sees it
 *   GET  /-/pulse?volume=NAME           the live status from memory: VDL and storage node lag; ?own=true
 *   GET  /-/insights?volume=NAME        {load, statements, metrics}: durations and waits by statement
 *                                       pattern; ?from=MS&to=MS
 *   GET  /-/topology                    {nodes: [{computeId, url, label, reachable, volumes: [{name, role,
 *                                       vdl}]}]}: primaries and read replicas; ?own=true
 *   POST /-/volumes/NAME/failover       {to?: "COMPUTE-ID"}: a planned failover, without client errors
 *   GET  /-/statements                  {statements: [{id, volume, ageMs, waitsFor, sql}]}: those running
 *                                       here, oldest first
 *   POST /-/statements/ID/kill          {} → {id, …, ended}; `ended` is false while it is still stopping
 *   GET  /-/volumes                     {volumes: [{name, volume}]}
 *   POST /-/volumes                     {name, pgPages?, foreignKeys?} → 201
 *   GET  /-/volumes/NAME/database       exports a SQLite file; NAME@WHEN exports a point in time
 *   PUT  /-/volumes/NAME/database       imports a SQLite file into an empty or new volume, with NDJSON
 *                                       progress; ?partial=true skips unsupported virtual tables; ?file=NAME
 *                                       names the file in errors; ?foreign-keys=false
 *   GET  /-/volumes/NAME/members        {pgs, changes}: the current members and the proposed ones
 *   POST /-/volumes/NAME/members        {pg, members} proposes six, {pg, revert: true} withdraws that,
 *                                       {registers: […]} moves the volume's registers
 *   GET  /-/volumes/NAME/timeline       {runs, clones}: the volume's runs and the clones that branch off
 *   GET  /-/volumes/NAME/commits        {commits: [{lsn, committedAtMicros}], more}, newest first;
 *                                       ?before=LSN&limit=N&at=WHEN
 *   GET  /-/volumes/NAME/moment?at=WHEN {volume, run, lsn, …}: the read point; another compute node gets it
 *                                       only if the volume is open here
 *   POST /-/volumes/NAME/settings       {}: another compute node reports that the settings have changed
 *   GET  /-/level                       {level, highest, possible, hindrances}: the compatibility level
 *   POST /-/level                       {} irreversibly raises it as far as all processes support
 *   GET  /-/nodes                       {nodes: […]}
 *   POST /-/nodes                       {node: "NODE=AZ@HOST:PORT"} → 201
 *   POST /-/nodes/NODE/drain            {} or {cancel: true}; NDJSON progress
 *   POST /-/nodes/NODE/replace          {by: "NODE", revert?: true}; NDJSON progress
 *   GET  /-/operations                  {operations: […]}: progress and outcomes of long operations on all
 *                                       compute nodes; ?own=true
 *   POST /-/diff                        {from, to, table?, format?, rowsPerTable?}, where each side is VOLUME
 *                                       or VOLUME@WHEN → NDJSON or a changeset
 *   POST /-/merge                       {from, into, base?, policy?: "abort" | "ours" | "theirs", dryRun?}
 *   POST /-/restore-rows                {from: "VOLUME@WHEN", select, overwrite?, dryRun?}
 *   GET  /-/backup                      {url, keepMs, masterKey, volumes}: backup progress; ?own=true
 *   GET  /-/backups                     {backups: […]}: everything in the store
 *   POST /-/volumes/NAME/backup         {} → {isCurrent}: uploads what is durable now
 *   POST /-/volumes/NAME/verify-backup  {} → {atMicros, problem}: a trial restore
 *   POST /-/restores                    {volume, at?, id?, name}; NDJSON progress
 *   POST /-/backup-keys                 {newest, retire: […]}: retired master keys no longer open the backup
 *   POST /-/scrub                       {volume?: "NAME", node?: "NODE"}; NDJSON progress
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { type AdminExchange, atHolder, type PassOn } from './at-primary.ts';
import {
  backedUpTimes,
  backupStatus,
  flushBackup,
  listBackups,
  ownBackups,
  restoreBackup,
  retireBackupKeys,
  verifyBackup,
} from './backup.ts';
import { readCall } from './call.ts';
import { requireRoles, rightsOf } from './access.ts';
import { bringRowsBack, mergeVolumes, tellDiff } from './diff.ts';
import { type AccessClient, ANYBODY } from '../access/caller.ts';
import { mayRead } from '../access/require.ts';
import type { JsonObject } from '../hrana/json-read.ts';
import { exportDatabase, importDatabase } from './files.ts';
import { readCommits, readMoment } from './history.ts';
import { bad, flagField, readJson, sendJson, textField } from './http.ts';
import { readInsights } from './insights.ts';
import { addNode, changeMembers, drainNode, readMembers, replaceNode, scrub } from './nodes.ts';
import { operationsEverywhere } from './operations.ts';
import { refuseUnlessMeant } from '../../cluster/io/compute-node-request.ts';
import { killAnywhere, killStatement, runningStatements } from './statements.ts';
import { answerTimelines, windowsOf } from './timelines.ts';
import type { ComputeNode } from '../../node.ts';

/** `passOn` proxies the request to another compute node. It is null if there are none. */
export type AdminHandler = (
  request: IncomingMessage,
  response: ServerResponse,
  passOn?: PassOn | null,
  client?: AccessClient,
) => Promise<void>;

/** Identifies the responding node at the top of every status. */
export interface Identity {
  readonly computeId: string;
  readonly version: string;
  readonly url: string;
  readonly uptimeMs: number;
  /** Warnings about this compute node's token settings. */
  readonly authWarnings?: readonly string[];
}

/** Returns the handler of the admin API. The server turns its exceptions into error responses. */
export function adminHandler(node: ComputeNode, identity: Identity): AdminHandler {
  return (request, response, passOn = null, client = ANYBODY) =>
    answer(node, identity, { request, response, passOn }, client);
}

async function answer(
  node: ComputeNode,
  identity: Identity,
  exchange: AdminExchange,
  client: AccessClient,
): Promise<void> {
  const { request, response } = exchange;
  refuseUnlessMeant(request, node.life);
  const call = readCall(request);
  const { path, route, name, search } = call;
  await requireRoles(client, call, request);
  let isAnswered = true;
  await atHolder(exchange, null, async () => {
    isAnswered = await answerTimelines(node.timelines, call, client, request, response);
  });
  if (isAnswered) return;
  switch (route) {
    case 'GET me':
      return sendJson(response, 200, rightsOf(client, search.get('volume')));
    case 'GET status':
      return sendJson(response, 200, { ...identity, ...(await statusOfNode(node)) });
    case 'GET pulse': {
      const volume = search.get('volume') ?? '';
      if (volume === '') throw bad('specify the volume: /-/pulse?volume=NAME');
      return sendJson(response, 200, await node.pulse(volume, { own: search.get('own') === 'true' }));
    }
    case 'GET operations': {
      const operations =
        search.get('own') === 'true' ? node.underWay.list() : await operationsEverywhere(node);
      return sendJson(response, 200, { operations });
    }
    case 'GET insights':
      return sendJson(response, 200, await readInsights(node, search));
    case 'GET topology':
      return sendJson(response, 200, search.get('own') === 'true' ? node.ownTopology : await node.topology());
    case 'POST volumes/NAME/failover': {
      const body = await readJson(request);
      const { to } = body;
      if (to !== undefined && typeof to !== 'string')
        throw new TidemarkError('BAD_REQUEST', '"to" must be a string');
      return atHolder(exchange, body, async () =>
        sendJson(response, 200, await node.failOver(name, to ?? null)),
      );
    }
    case 'GET statements':
      return sendJson(response, 200, { statements: runningStatements(node.running) });
    case 'POST statements/NAME/kill':
      return sendJson(
        response,
        200,
        await (search.get('own') === 'true' ? killStatement(node.running, name) : killAnywhere(node, name)),
      );
    case 'GET volumes':
      return sendJson(response, 200, {
        volumes: (await node.volumes()).filter((volume) => mayRead(client, volume.name)),
      });
    case 'POST volumes':
      return sendJson(response, 201, await createVolume(node, await readJson(request)));
    case 'GET volumes/NAME/database':
      return atHolder(exchange, null, () => exportDatabase(node, name, response));
    case 'PUT volumes/NAME/database':
      return atHolder(exchange, null, () => importDatabase(node, name, search, request, response));
    case 'GET volumes/NAME/members':
      return sendJson(response, 200, await readMembers(node, name));
    case 'POST volumes/NAME/members':
      return sendJson(response, 200, await changeMembers(node, name, await readJson(request)));
    case 'GET volumes/NAME/timeline': {
      const timeline = await node.timelines.timeline(name);
      return sendJson(response, 200, {
        ...timeline,
        clones: timeline.clones.filter((clone) => mayRead(client, clone.name)),
        backups: await backedUpTimes(node, name),
      });
    }
    case 'GET volumes/NAME/commits':
      return sendJson(response, 200, await readCommits(node, name, search));
    case 'GET volumes/NAME/moment':
      return sendJson(response, 200, await readMoment(node, name, search, request));
    case 'POST volumes/NAME/settings':
      await node.timelines.followSettings(name);
      return sendJson(response, 200, {});
    case 'GET level':
      return sendJson(response, 200, await node.level.report());
    case 'POST level':
      return sendJson(response, 200, await node.level.raise());
    case 'GET nodes':
      return sendJson(response, 200, { nodes: await node.operations.list() });
    case 'POST nodes':
      return sendJson(response, 201, await addNode(node, await readJson(request)));
    case 'POST diff':
      return tellDiff(node, await readJson(request), response);
    case 'POST merge': {
      const body = await readJson(request);
      return atHolder(exchange, body, async () =>
        sendJson(response, 200, await mergeVolumes(node, body, client)),
      );
    }
    case 'POST restore-rows': {
      const body = await readJson(request);
      return atHolder(exchange, body, async () => sendJson(response, 200, await bringRowsBack(node, body)));
    }
    case 'GET backup':
      return sendJson(
        response,
        200,
        search.get('own') === 'true' ? ownBackups(node) : await backupStatus(node),
      );
    case 'GET backups':
      return sendJson(response, 200, { backups: await listBackups(node) });
    case 'POST volumes/NAME/backup':
      return atHolder(exchange, {}, async () => sendJson(response, 200, await flushBackup(node, name)));
    case 'POST volumes/NAME/verify-backup':
      return atHolder(exchange, {}, async () => sendJson(response, 200, await verifyBackup(node, name)));
    case 'POST restores': {
      const body = await readJson(request);
      return atHolder(exchange, body, () => restoreBackup(node, body, response));
    }
    case 'POST backup-keys':
      await retireBackupKeys(node, await readJson(request));
      return sendJson(response, 200, {});
    case 'POST scrub':
      return scrub(node, await readJson(request), response);
    case 'POST nodes/NAME/drain':
      return drainNode(node, name, await readJson(request), response);
    case 'POST nodes/NAME/replace':
      return replaceNode(node, name, await readJson(request), response);
  }
  throw new TidemarkError('BAD_REQUEST', `there is no endpoint ${request.method} ${path}`, {
    nextStep: 'See `tidemark --help` for the available operations.',
  });
}

async function statusOfNode(node: ComputeNode): Promise<object> {
  const names = node.opened().map(({ name }) => name);
  const [status, windows, { nodes: computeNodes }, backup] = await Promise.all([
    node.status(),
    node.remembered.ask('windows', () => windowsOf(node.timelines, names, nodeTimers)),
    node.remembered.ask('compute nodes', () => node.topology()),
    node.backup === null ? null : backupStatus(node),
  ]);
  return { ...status, computeNodes, windows, backup, statements: runningStatements(node.running) };
}

async function createVolume(node: ComputeNode, body: JsonObject): Promise<{ name: string; volume: string }> {
  const name = textField(body, 'name');
  const { pgPages } = body;
  if (pgPages !== undefined && (typeof pgPages !== 'number' || !Number.isInteger(pgPages) || pgPages < 1)) {
    throw new TidemarkError('BAD_REQUEST', 'pgPages must be a whole number of pages, at least 1');
  }
  const foreignKeys = flagField(body, 'foreignKeys');
  return node.createVolume(name, {
    ...(pgPages === undefined ? {} : { pgPages }),
    ...(foreignKeys === undefined ? {} : { foreignKeys }),
  });
}
