/**
 * The admin routes for clones, snapshots, backtracks and history windows. `at` and `to` are points in time as
 * users write them (src/timeline/point-in-time.ts), and `source` is VOLUME or VOLUME@WHEN.
 */
import * as v from 'valibot';
import { badRequest } from '../../../src/base/errors.ts';
import { STORED_PURPOSES } from '../../../src/register/purpose.ts';
import { parsePointInTime, splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import type { MaskObserver, MaskProgress } from '../../features/previews/masked-copies.ts';
import type { Preview } from '../../features/previews/previews.ts';
import type { PreviewChoices } from '../../features/previews/reset-plan.ts';
import type { ResolvedPointInTime, Clone } from '../../timelines/api.ts';
import { LIFETIME_MS } from '../../timelines/clone-expiry.ts';
import { createUnlessOwn } from '../../volumes/own-names.ts';
import { requireVolume } from '../access/require.ts';
import { count, flag, maxSize, offByDefault, oneOf, text, texts } from './body.ts';
import { withProgress } from './progress-lines.ts';
import { type RouteContext, route } from './route.ts';

const LIFETIME = 'must be a whole number of milliseconds, between one second and ten years';
const lifetime = v.pipe(
  v.number(LIFETIME),
  v.integer(LIFETIME),
  v.minValue(LIFETIME_MS.min, LIFETIME),
  v.maxValue(LIFETIME_MS.max, LIFETIME),
);

const CLONE = {
  source: text,
  name: text,
  reset: offByDefault,
  expiresInMs: v.nullish(lifetime),
  backup: v.optional(flag),
};

export const TIMELINE_ROUTES = {
  'POST /-/clones': route({
    what: 'creates a clone, or [resets](../guides/previews.md#roles) one; `maxBytes` requires `admin`',
    need: { body: { source: 'read', name: 'branch' } },
    body: v.object({
      ...CLONE,
      maxBytes: maxSize,
      purpose: v.nullish(oneOf(STORED_PURPOSES)),
      mask: v.optional(v.never('belongs in a request to POST /-/masked-clones')),
    }),
    status: 201,
    forward: 'primary',
    handle: async (context): Promise<Preview> => {
      const { source, name, reset, purpose, maxBytes, backup } = context.body;
      const expiresInMs = context.body.expiresInMs ?? undefined;
      if ((purpose ?? 'user') !== 'user' && (reset || backup || expiresInMs === undefined))
        throw badRequest(
          `a clone with the purpose "${purpose}" needs "expiresInMs", and cannot have "reset" or "backup"`,
        );
      if (maxBytes !== undefined) requireVolume(context.client, 'admin', name);
      if (reset) return makePreview(context);
      const choices = {
        expiresInMs,
        maxBytes,
        backup,
        purpose: purpose ?? 'user',
        tenant: context.newTenant,
      };
      const { node } = context;
      const create = (): Promise<Clone> => node.timelines.clone(splitPointInTime(source), name, choices);
      const clone = await (choices.purpose === 'user' ? createUnlessOwn({ node, name }, create) : create());
      const from = pointInTimeBody(clone.from);
      return { ...clone, from, startLsn: from.point.lsn, wasReset: false, warnings: [] };
    },
  }),
  // A mask has its own route, so that a misspelled field cannot clone the original values.
  'POST /-/masked-clones': route({
    what: 'creates a masked copy, or [resets](../guides/previews.md#roles) one',
    need: { body: { source: 'read', name: 'branch' } },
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
  'PUT /-/volumes/NAME/expiry': route({
    what: 'changes or removes the expiry of a clone',
    need: { volume: 'admin' },
    body: v.object({ expiresInMs: v.nullable(lifetime) }),
    handle: async ({ node, name, body }) => ({
      name,
      expiresAtMicros: await node.timelines.changeExpiry(name, body.expiresInMs),
    }),
  }),
  'GET /-/volumes/NAME/snapshots': route({
    what: 'lists snapshots',
    need: { volume: 'read' },
    forward: 'primary',
    handle: async ({ node, name }) => ({ snapshots: await node.timelines.snapshots(name) }),
  }),
  'POST /-/volumes/NAME/snapshots': route({
    what: 'creates a snapshot',
    need: { volume: 'branch' },
    body: v.object({ name: text, at: v.optional(text) }),
    status: 201,
    handle: ({ node, name, body }) =>
      node.timelines.createSnapshot(
        name,
        body.name,
        body.at === undefined ? null : parsePointInTime(body.at),
      ),
  }),
  'DELETE /-/volumes/NAME/snapshots/NAME': route({
    what: 'drops a snapshot',
    need: { volume: 'branch' },
    forward: 'primary',
    handle: ({ node, name, part }) => node.timelines.dropSnapshot(name, part),
  }),
  'POST /-/volumes/NAME/backtrack': route({
    what: 'backtracks the volume',
    need: { volume: 'branch' },
    body: v.object({
      to: text,
      force: offByDefault,
      once: v.optional(v.pipe(text, v.maxLength(200))),
      again: offByDefault,
      undo: v.optional(flag),
    }),
    handle: async ({ node, name: volume, body }) => {
      const { to, ...done } = await node.timelines.backtrack(volume, parsePointInTime(body.to), {
        force: body.force,
        once: body.once,
        again: body.again,
        undo: body.undo,
      });
      return { ...done, to: pointInTimeBody(to) };
    },
  }),
  'GET /-/volumes/NAME/window': route({
    what: 'returns the history window',
    need: { volume: 'read' },
    forward: 'primary',
    handle: ({ node, name }) => node.timelines.window(name),
  }),
  'PUT /-/volumes/NAME/window': route({
    what: 'sets the history window',
    need: { volume: 'admin' },
    body: v.object({ windowMs: count }),
    handle: ({ node, name, body }) => node.timelines.setWindow(name, body.windowMs),
  }),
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
  const preview = await node.previews.make(
    splitPointInTime(source),
    name,
    { ...choices, requireAdmin },
    watch,
  );
  return { ...preview, from: pointInTimeBody(preview.from) };
}

/** Copies only the public fields, so that clients cannot come to depend on internal ones. */
function pointInTimeBody({ name, point, committedAtMicros }: ResolvedPointInTime): ResolvedPointInTime {
  const { volume, run, lsn } = point;
  return { name, point: { volume, run, lsn }, committedAtMicros };
}
