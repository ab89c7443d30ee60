/** The admin routes for a volume's history: its timeline, its commits, and resolving a point in time. */
import type { IncomingMessage } from 'node:http';
import { badRequest } from '../../../src/base/errors.ts';
import { toLsn } from '../../../src/log/lsn.ts';
import { parsePointInTime } from '../../../src/timeline/point-in-time.ts';
import { AGO_FROM } from '../../../src/timeline/resolve-point-in-time.ts';
import { RECIPIENT_HEADER } from '../../cluster/io/compute-node-request.ts';
import type { ComputeNode } from '../../node.ts';
import type { Commits, Timeline } from '../../timelines/history.ts';
import type { PointInTimeJson } from '../../timelines/primary-access.ts';
import { route } from './route.ts';

export const DEFAULT_COMMITS = 50;
export const MAX_COMMITS = 500;

export const HISTORY_ROUTES = {
  'GET /-/volumes/NAME/moment': route({
    what: 'resolves a point in time to a read point',
    need: { volume: 'read' },
    present: { unless: 'at' },
    handle: ({ node, name, search, request }) => readPointInTime(node, name, search, request),
  }),
  'GET /-/volumes/NAME/timeline': route({
    what: 'returns the write history and the clones of the volume',
    need: { volume: 'read' },
    handle: async ({ node, name, client }): Promise<Timeline> => {
      const timeline = await node.timelines.timeline(name);
      const isReadable = await node.copies.readable(client.grants);
      return { ...timeline, clones: timeline.clones.filter((clone) => isReadable(clone.name)), backups: [] };
    },
  }),
  'GET /-/volumes/NAME/commits': route({
    what: 'lists commits',
    need: { volume: 'read' },
    handle: ({ node, name, search }) => readCommits(node, name, search),
  }),
};

function readCommits(
  { timelines }: Pick<ComputeNode, 'timelines'>,
  volume: string,
  search: URLSearchParams,
): Promise<Commits> {
  const at = search.get('at');
  const before = numberIn(search, 'before');
  const limit = numberIn(search, 'limit') ?? DEFAULT_COMMITS;
  if (limit > MAX_COMMITS) throw badRequest(`"limit" must be at most ${MAX_COMMITS}`);
  return timelines.commits(volume, {
    at: at === null ? null : parsePointInTime(at),
    before: before === null ? null : toLsn(before),
    limit,
  });
}

async function readPointInTime(
  { timelines }: Pick<ComputeNode, 'timelines'>,
  volume: string,
  search: URLSearchParams,
  { headers }: Pick<IncomingMessage, 'headers'>,
): Promise<PointInTimeJson> {
  const at = search.get('at');
  const pointInTime = at === null ? null : parsePointInTime(at);
  // Another compute node wants the primary's own response. Forwarding the request could cause a loop.
  if (headers[RECIPIENT_HEADER] !== undefined || search.has('ago-from'))
    return timelines.resolveHeld(
      volume,
      pointInTime,
      AGO_FROM.find((from) => from === search.get('ago-from')) ?? 'instant',
    );
  const { point, committedAtMicros, requiredScls } = await timelines.resolveKept(volume, pointInTime);
  return { ...point, committedAtMicros, requiredScls };
}

export function numberIn(search: URLSearchParams, name: string): number | null {
  const text = search.get(name);
  if (text === null) return null;
  const number = /^\d{1,16}$/.test(text) ? Number(text) : 0;
  if (Number.isSafeInteger(number) && number > 0) return number;
  throw badRequest(`"${name}" must be a whole number, at least 1`);
}
