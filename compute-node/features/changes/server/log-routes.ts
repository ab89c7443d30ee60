/** The route of a volume's commit log (docs/guides/history.md). Every compute node serves it itself. */
import { badRequest } from '../../../../src/base/errors.ts';
import { type PointInTime, parsePointInTime } from '../../../../src/timeline/point-in-time.ts';
import { commitLog, type LogRequest } from '../log/commit-log.ts';
import { CHANGE_KINDS, type ChangeKind } from '../log/entries.ts';
import { DEFAULT_COMMITS, MAX_COMMITS, numberIn } from '../../../server/admin/history.ts';
import { jsonLines, route } from '../../../server/admin/route.ts';

export const LOG_ROUTES = {
  'GET /-/volumes/NAME/log': route({
    what: 'lists commits with what each one changed',
    need: { volume: 'read' },
    accesses: { NAME: 'read' },
    handle: ({
      node: {
        timelines,
        features: { changes },
        modes,
        clock,
      },
      name,
      request,
    }) => {
      // The route's own `search` keeps only the first value of a parameter.
      const query = logRequestOf(new URLSearchParams((request.url ?? '').replace(/^[^?]*/, '')));
      return jsonLines(async function* (isAbandoned) {
        for await (const line of commitLog({ timelines, changes, modes, clock }, name, query)) {
          if (isAbandoned()) return;
          yield line;
        }
      });
    },
  }),
};

function logRequestOf(search: URLSearchParams): LogRequest {
  const pointInTime = (name: string): PointInTime | null =>
    search.has(name) ? parsePointInTime(search.get(name) ?? '') : null;
  const limit = numberIn(search, 'limit') ?? DEFAULT_COMMITS;
  if (limit > MAX_COMMITS) throw badRequest(`"limit" must be at most ${MAX_COMMITS}`);
  return {
    at: pointInTime('at'),
    since: pointInTime('since'),
    limit,
    tables: search.getAll('table'),
    kinds: search.getAll('kind').flatMap((list) => list.split(',').map(changeKind)),
    minRows: numberIn(search, 'min-rows') ?? 0,
  };
}

function changeKind(text: string): ChangeKind {
  const kind = CHANGE_KINDS.find((known) => known === text.trim().toLowerCase());
  if (kind === undefined) throw badRequest(`"kind" must be one of ${CHANGE_KINDS.join(', ')}`);
  return kind;
}
