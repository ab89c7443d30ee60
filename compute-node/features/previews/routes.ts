/** The admin routes that reset clones, and make masked copies. */
import * as v from 'valibot';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import { requireVolume } from '../../server/access/require.ts';
import { text, texts } from '../../server/admin/body.ts';
import { withProgress } from '../../server/admin/progress-lines.ts';
import type { AdminFeature } from '../../server/admin/route-table.ts';
import { route, type RouteContext } from '../../server/admin/route.ts';
import { checkCloneRequest, CLONE, pointInTimeBody } from '../../server/admin/timelines.ts';
import type { Preview } from '../../timelines/api.ts';
import type { MaskObserver, MaskProgress } from './masked-copies.ts';
import type { PreviewChoices } from './reset-plan.ts';

export const PREVIEW_ROUTES = {
  // A mask has its own route, so that a misspelled field cannot clone the original values.
  'POST /-/masked-clones': route({
    what: 'creates a masked copy, or [resets](../guides/previews.md#roles) one',
    need: { body: { source: 'read', name: 'branch' } },
    accesses: { source: 'read' },
    body: v.object({ ...CLONE, mask: text, accept: texts }),
    forward: 'primary',
    handle: (context) =>
      withProgress<MaskProgress, Preview>(
        {
          operations: context.node.runningOperations,
          kind: 'mask',
          target: context.body.name,
          amountOf: ({ phase, doneBytes, totalBytes }) =>
            totalBytes === null
              ? null
              : { done: doneBytes + (phase === 'reading' ? 0 : totalBytes), total: 2 * totalBytes },
        },
        (watch) => makePreview(context, watch),
      ),
  }),
};

export const RESET_ROUTE: AdminFeature['extendedRoutes'] = {
  'POST /-/clones': (context, next) => {
    if (!context.body.reset) return next();
    checkCloneRequest(context);
    return makePreview(context);
  },
};

async function makePreview(
  {
    node,
    client,
    body,
  }: RouteContext<Omit<PreviewChoices, 'requireAdmin'> & Record<'source' | 'name', string>>,
  watch?: MaskObserver,
): Promise<Preview> {
  const { source, name, ...choices } = body;
  const requireAdmin = (): void => requireVolume(client, 'admin', name);
  const preview = await node.features.previews.make(
    splitPointInTime(source),
    name,
    { ...choices, requireAdmin },
    watch,
  );
  return { ...preview, from: pointInTimeBody(preview.from) };
}
