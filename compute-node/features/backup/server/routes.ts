/** The admin routes for backups: status, trial restores, restores and keys. */
import type { ServerResponse } from 'node:http';
import * as v from 'valibot';
import {
  type PageEnd,
  type PageRequest,
  pageOf,
  pageOfNames,
  readPageRequest,
} from '../../../../src/access/paging.ts';
import { badRequest, TidemarkError } from '../../../../src/base/errors.ts';
import { MAX_WINDOW_MS } from '../../../../src/base/limits.ts';
import { MAX_BLOCK_REASON_CHARS } from '../../../../src/register/tenant.ts';
import { parsePointInTime } from '../../../../src/timeline/point-in-time.ts';
import { checkVolumeName } from '../../../cluster/io/directory.ts';
import { disconnectOf } from '../../import/server/transfer-progress.ts';
import type { AdminFeature } from '../../../server/admin/route-table.ts';
import { reportProgress } from '../../import/server/transfer-progress.ts';
import { readAhead } from '../archive/read-ahead.ts';
import { type BackupSummary, listEntryOf } from '../archive/summary.ts';
import type { BackupService } from '../cluster-status.ts';
import type { RestoreSelection } from '../restore/choose.ts';
import type { RebuiltState, RestoreProgress } from '../restore/messages.ts';
import { withRebuilt } from '../restore/rebuild.ts';
import type { ComputeNode } from '../../../node.ts';
import type { JsonObject } from '../../../server/hrana/json-read.ts';
import { installRestored, type RestoredVolume, readNameState } from './install.ts';
import { refuseUnlessEmpty } from '../../import/server/load-volume.ts';
import { withUpload } from '../../import/server/upload.ts';
import {
  count,
  flag,
  groupName,
  maxSize,
  organizationName,
  parseBody,
  text,
} from '../../../server/admin/body.ts';
import { type RouteContext, route, Streamed } from '../../../server/admin/route.ts';

/** A survey is a series of small requests. The S3 client has 50 sockets, and uploads need some of them. */
const SURVEYS_IN_FLIGHT = 32;

const ID = v.pipe(text, v.regex(/^\w{1,64}$/, 'must be an id'));
const RESTORE = v.object({
  volume: text,
  at: v.nullish(text, null),
  id: v.nullish(text, null),
  fromCluster: v.nullish(ID),
  name: text,
  check: v.optional(flag),
});

const RESTORED = v.object({
  foreignKeys: flag,
  concurrentTransactions: v.optional(flag),
  maxBytes: maxSize,
  profile: v.object({
    windowMs: v.optional(v.pipe(count, v.maxValue(MAX_WINDOW_MS))),
    origin: v.partial(
      v.object({
        first: ID,
        source: ID,
        copyOf: ID,
        remoteClone: ID,
        isMasked: flag,
        isResettable: flag,
        lifetimeMs: count,
        inherited: v.object({ maxBytes: maxSize, windowMs: v.optional(count) }),
      }),
    ),
    tenant: v.nullable(
      v.object({
        id: ID,
        tokens: v.nullable(v.object({ identity: ID, generation: count })),
        blockReads: flag,
        blockWrites: flag,
        blockReason: v.nullable(v.pipe(text, v.maxLength(MAX_BLOCK_REASON_CHARS))),
        deleteProtection: flag,
        organization: v.optional(organizationName),
        group: v.optional(groupName),
      }),
    ),
  }),
});

export const BACKUP_ROUTES = {
  'GET /-/backup': route({
    what: 'returns the backup status',
    need: { cluster: 'read' },
    handle: async ({ node, isOwn, search }) => {
      const request = readPageRequest(search);
      if (isOwn) return node.features.backup?.status.own(request) ?? { volumes: [] };
      const { status } = backupOf(node);
      if (request === null) return status.withEarlier(await status.ofAll());
      const { entries, ...end } = pageOf(await node.volumes(), request);
      return { ...(await status.withEarlier(await status.of(entries, request))), ...end };
    },
  }),
  // The list includes the backups of dropped volumes and of other clusters.
  'GET /-/backups': route({
    what: 'lists restorable backups',
    need: { cluster: 'read' },
    handle: ({ node, search }) => listBackups(node, readPageRequest(search)),
  }),
  'POST /-/volumes/NAME/backup': route({
    what: 'brings the backup of the volume up to date',
    need: { volume: 'admin' },
    forward: 'primary',
    handle: async ({ node, name }) => ({ isCurrent: await backupOf(node).volumes.catchUp(name) }),
  }),
  'POST /-/volumes/NAME/verify-backup': route({
    what: 'runs a trial restore of the volume',
    need: { volume: 'admin' },
    forward: 'primary',
    handle: ({ node, name }) => backupOf(node).volumes.verify(name),
  }),
  'POST /-/restores': route({
    what: 'restores a backup as a new volume',
    need: { cluster: 'admin' },
    accesses: { name: 'write' },
    body: RESTORE,
    forward: 'primary',
    precondition: ({ node }) => backupOf(node),
    handle: ({ node, body }) =>
      new Streamed<RestoreProgress | { readonly done: true; readonly restored: RebuiltState }>((response) =>
        restoreBackup(node, body, response),
      ),
  }),
  'GET /-/restores/NAME': route({
    what: 'tells a recovery which tenant has the name',
    need: { cluster: 'admin' },
    forward: 'primary',
    handle: ({ node, name }) => readNameState(node, name),
  }),
  // `?volume=` has the settings and the profile as JSON. `?new=true` refuses even an empty volume.
  'PUT /-/restores/NAME': route({
    what: 'stores a volume that the command has read from a backup',
    need: { cluster: 'admin' },
    accesses: { NAME: 'write' },
    body: 'raw',
    query: ['volume', 'new', 'if-tenant'],
    forward: 'primary',
    handle: (context) => new Streamed((response) => receiveRestored(context, response)),
  }),
  'POST /-/backup-keys': route({
    what: 'removes old master keys from the backup',
    need: { cluster: 'admin' },
    body: v.object({ newest: text, retire: v.array(v.unknown(), 'must be a list of master key ids') }),
    handle: async ({ node, body }) => {
      await backupOf(node).destination.retireKeys(
        body.newest,
        body.retire.map(String),
        node.clock.now().wallMicros,
      );
      return {};
    },
  }),
};

export const BACKED_UP_TIMELINE: AdminFeature['extendedRoutes'] = {
  'GET /-/volumes/NAME/timeline': async ({ node, name }, next) => ({
    ...(await next()),
    backups: (await node.features.backup?.status.backedUpTimes(name)) ?? [],
  }),
};

/** A page has the backups of `limit` names, and reads only those from the store. */
async function listBackups(
  node: ComputeNode,
  request: PageRequest | null,
): Promise<{ readonly backups: readonly BackupSummary[] } & Partial<PageEnd>> {
  const { archive } = backupOf(node).destination;
  const all = await archive.names();
  const { names, ...end } = request === null ? { names: all } : pageOfNames(all, request);
  const backups: BackupSummary[] = [];
  for await (const surveys of readAhead(names, (name) => archive.survey(name), SURVEYS_IN_FLIGHT))
    backups.push(...surveys.map(listEntryOf));
  return { backups, ...end };
}

/** Restores from this node's store. Rejects with VOLUME_HELD if the target's primary is another node. */
async function restoreBackup(
  node: ComputeNode,
  { volume, at, id, fromCluster, name, check }: v.InferOutput<typeof RESTORE>,
  response: ServerResponse,
): Promise<void> {
  const { destination, volumes } = backupOf(node);
  const options: RestoreSelection = {
    name: volume,
    pointInTime: at === null ? null : parsePointInTime(at),
    id,
    fromCluster: fromCluster ?? undefined,
  };
  const existing = await refuseUnlessEmpty(node, name);
  checkVolumeName(options.name);
  const isCurrent = await volumes.catchUpToRestore(options.name);
  const behind = isCurrent ? [] : [`the backup of ${options.name} is behind: see \`tidemark backup status\``];
  const signal = disconnectOf(response);
  await reportProgress(node.runningOperations.begin('restore', name), response, async (notify) => {
    const onProgress = (progress: RestoreProgress): void => notify(progress, progress.done, progress.total);
    const restored: RebuiltState = await withRebuilt(
      {
        ...(await destination.rebuildOf({ ...options, hasCaughtUp: isCurrent }, signal)),
        nowMicros: node.clock.now().wallMicros,
        isChecked: check,
        isOwnName: name === volume,
        onProgress,
      },
      async ({ profile, ...rebuilt }, source) => {
        const notes = await installRestored(
          node,
          { name, existing, signal },
          { ...rebuilt, profile },
          source,
          ({ doneBytes: done }) => onProgress({ phase: 'writing', done, total: rebuilt.sizeBytes }),
        );
        return { ...rebuilt, notes: [...rebuilt.notes, ...notes] };
      },
    );
    return { restored: { ...restored, notes: [...restored.notes, ...behind] } };
  });
}

async function receiveRestored(
  { node, name, search, request }: RouteContext,
  response: ServerResponse,
): Promise<void> {
  const restored = parseBody(RESTORED, jsonOf(search.get('volume'))) as RestoredVolume;
  const existing = await refuseUnlessEmpty(node, name, search);
  await withUpload(request, node.tempDirectory, async (source) => {
    const target = { name, existing, signal: disconnectOf(response) };
    await reportProgress(node.runningOperations.begin('restore', name), response, async (notify) => ({
      notes: await installRestored(node, target, restored, source, (progress) =>
        notify(progress, progress.doneBytes, progress.totalBytes),
      ),
    }));
  });
}

function jsonOf(parameter: string | null): JsonObject {
  try {
    return JSON.parse(parameter ?? '');
  } catch {
    throw badRequest('the parameter "volume" must be JSON');
  }
}

function backupOf({ features: { backup }, problem }: ComputeNode): BackupService {
  if (backup !== null) return backup;
  throw new TidemarkError('NO_BACKUP', 'backups are not enabled on this compute node', {
    nextStep:
      problem ?? 'Start a compute node, or `tidemark up`, with --backup DIRECTORY or --backup s3://BUCKET.',
  });
}
