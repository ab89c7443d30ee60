/** The admin routes of global databases, including the two that the other regions call. */
import * as v from 'valibot';
import { pageOfNames, readPageRequest } from '../../../../src/access/paging.ts';
import type { PageProgress } from '../api.ts';
import { MAX_MAX_LAG_MS, MIN_MAX_LAG_MS } from '../link/limits.ts';
import { COPY_FRAME, REGION_REQUEST } from '../link/messages.ts';
import type { ComputeNode } from '../../../node.ts';
import type { OperationKind } from '../../../operations/running-operations.ts';
import { mayRead } from '../../../server/access/require.ts';
import { encodeFrame, FRAMES_TYPE, readFrames } from './wire.ts';
import { count, offByDefault, text } from '../../../server/admin/body.ts';
import { type OperationListing, withProgress } from '../../../server/admin/progress-lines.ts';
import { route, Streamed } from '../../../server/admin/route.ts';

const AT_PRIMARY = { need: { volume: 'admin', mayBeFree: true }, forward: 'primary' } as const;
const DEFAULT_KEY_GAP = 1_000_000;
/** The first copy is given up after this long without data. */
const MAX_SILENCE_MS = 60_000;
const LAG_RANGE = 'must be between one second and one hour';

const maxLagMs = v.nullish(
  v.pipe(count, v.minValue(MIN_MAX_LAG_MS, LAG_RANGE), v.maxValue(MAX_MAX_LAG_MS, LAG_RANGE)),
  null,
);
const region = v.nullish(text, null);

export const GLOBAL_ROUTES = {
  'GET /-/global': route({
    need: { anyToken: true },
    what: 'lists the volumes that are replicated between regions',
    handle: async ({ node, client, search }) => {
      const request = readPageRequest(search);
      const all = (await node.features.global.names()).filter((name) => mayRead(client, name));
      const { names, ...end } = request === null ? { names: all } : pageOfNames(all, request);
      return { region: node.features.global.region, volumes: names, ...end };
    },
  }),
  'GET /-/global/NAME': route({
    need: { volume: 'read' },
    forward: 'primary',
    what: 'returns the role and the lag of a global volume',
    present: true,
    handle: ({ node, name }) => node.features.global.status(name),
  }),
  'POST /-/global/NAME': route({
    // The copy is made with the cluster's own token for the other region.
    need: { cluster: 'admin' },
    forward: 'primary',
    what: 'adds a secondary region',
    body: v.object({ to: text, maxLagMs }),
    handle: ({ node, name, body }) =>
      withProgress(listing(node, 'global-add', name), (observer) =>
        node.features.global.add(name, body, observer),
      ),
  }),
  'POST /-/global/NAME/verify': route({
    ...AT_PRIMARY,
    what: 'compares the pages of the regions',
    body: v.object({ region }),
    isBodyOptional: true,
    handle: ({ node, name, body }) =>
      withProgress(listing(node, 'global-verify', name), (observer) =>
        node.features.global.verify(name, observer, body.region),
      ),
  }),
  'POST /-/global/NAME/switchover': route({
    ...AT_PRIMARY,
    what: 'moves the primary role to another region',
    body: v.object({ to: text }),
    handle: ({ node, name, body }) => node.features.global.switchover(name, body.to),
  }),
  'POST /-/global/NAME/promote': route({
    ...AT_PRIMARY,
    what: 'makes this region the primary region',
    body: v.object({
      allowDataLoss: offByDefault,
      force: offByDefault,
      keyGap: v.nullish(count, DEFAULT_KEY_GAP),
    }),
    handle: ({ node, name, body }) => node.features.global.promote(name, body),
  }),
  'POST /-/global/NAME/detach': route({
    ...AT_PRIMARY,
    what: 'ends the replication to a region',
    body: v.object({ force: offByDefault, region }),
    handle: ({ node, name, body }) => node.features.global.detach(name, body.force, body.region),
  }),
  'POST /-/global/NAME/link': route({
    ...AT_PRIMARY,
    what: 'answers a request of another region',
    // The regions call it many times a second. Commands are audited in the region that receives them.
    audit: false,
    // The other region may run a later release, so fields that this one lacks are not refused.
    body: v.pipe(v.unknown(), REGION_REQUEST),
    handle: async ({ node, name, body }) => {
      const frame = encodeFrame(await node.features.global.respond(name, body));
      return new Streamed(async (response) => {
        response.writeHead(200, { 'content-type': FRAMES_TYPE, 'content-length': frame.length }).end(frame);
      });
    },
  }),
  'PUT /-/global/NAME/copy': route({
    need: { volume: 'admin', mayBeFree: true },
    what: 'receives the first copy from the primary region',
    body: 'raw',
    handle: async ({ node, name, request }) => {
      request.setTimeout(MAX_SILENCE_MS);
      request.once('end', () => request.setTimeout(0));
      const gone = new AbortController();
      const onClose = (): void => gone.abort();
      request.socket.once('close', onClose);
      const frames = readFrames(request.iterator({ destroyOnReturn: false }), COPY_FRAME);
      await node.features.global
        .receiveCopy(name, frames, gone.signal)
        .finally(() => request.socket.off('close', onClose));
      return { name };
    },
  }),
};

function listing(
  node: ComputeNode,
  kind: OperationKind,
  target: string,
): OperationListing<{ readonly kind: 'progress' } & PageProgress> {
  return {
    operations: node.runningOperations,
    kind,
    target,
    amountOf: ({ donePages, totalPages }) => ({ done: donePages, total: totalPages }),
  };
}
