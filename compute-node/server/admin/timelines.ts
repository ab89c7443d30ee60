/**
 * The admin routes for clones, snapshots, backtracks and history windows. `at` and `to` are points in time as
 * users write them (src/timeline/point-in-time.ts), and `source` is VOLUME or VOLUME@WHEN.
 */
import * as v from 'valibot';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import { STORED_PURPOSES } from '../../../src/register/purpose.ts';
import { parsePointInTime, splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import type { Clone, Preview, ResolvedPointInTime } from '../../timelines/api.ts';
import { LIFETIME_MS } from '../../timelines/clone-expiry.ts';
import { createUnlessOwn } from '../../volumes/own-names.ts';
import { requireVolume } from '../access/require.ts';
import { count, flag, maxSize, offByDefault, oneOf, text } from './body.ts';
import { type RouteContext, route } from './route.ts';

const LIFETIME = 'must be a whole number of milliseconds, between one second and ten years';
const lifetime = v.pipe(
  v.number(LIFETIME),
  v.integer(LIFETIME),
  v.minValue(LIFETIME_MS.min, LIFETIME),
  v.maxValue(LIFETIME_MS.max, LIFETIME),
);

export const CLONE = {
  source: text,
  name: text,
  reset: offByDefault,
  expiresInMs: v.nullish(lifetime),
  backup: v.optional(flag),
};

const CLONE_REQUEST = v.object({
  ...CLONE,
  maxBytes: maxSize,
  purpose: v.nullish(oneOf(STORED_PURPOSES)),
  mask: v.optional(v.never('belongs in a request to POST /-/masked-clones')),
});

export const TIMELINE_ROUTES = {
  'POST /-/clones': route({
    what: 'creates a clone, or [resets](../guides/previews.md#roles) one; `maxBytes` requires `admin`',
    need: { body: { source: 'read', name: 'branch' } },
    // A reset checks the volume that it replaces itself.
    accesses: { source: 'read' },
    body: CLONE_REQUEST,
    status: 201,
    forward: 'primary',
    handle: async (context): Promise<Preview> => {
      const { source, name, reset, purpose, maxBytes, backup } = context.body;
      const expiresInMs = context.body.expiresInMs ?? undefined;
      checkCloneRequest(context);
      if (reset) throw new TidemarkError('UNSUPPORTED', 'this compute node cannot reset a clone');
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
    present: true,
    forward: 'primary',
    handle: async ({ node, name }) => ({ snapshots: await node.timelines.snapshots(name) }),
  }),
  'POST /-/volumes/NAME/snapshots': route({
    what: 'creates a snapshot',
    need: { volume: 'branch' },
    accesses: { NAME: 'read' },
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
    accesses: { NAME: 'write' },
    forward: 'primary',
    handle: ({ node, name, part }) => node.timelines.dropSnapshot(name, part),
  }),
  'POST /-/volumes/NAME/backtrack': route({
    what: 'backtracks the volume',
    need: { volume: 'branch' },
    accesses: { NAME: 'write' },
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
    present: true,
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

/** Throws BAD_REQUEST or FORBIDDEN. */
export function checkCloneRequest({ client, body }: RouteContext<v.InferOutput<typeof CLONE_REQUEST>>): void {
  const { name, reset, purpose, maxBytes, backup, expiresInMs } = body;
  if ((purpose ?? 'user') !== 'user' && (reset || backup || expiresInMs == null))
    throw badRequest(
      `a clone with the purpose "${purpose}" needs "expiresInMs", and cannot have "reset" or "backup"`,
    );
  if (maxBytes !== undefined) requireVolume(client, 'admin', name);
}

/** Copies only the public fields, so that clients cannot come to depend on internal ones. */
export function pointInTimeBody({
  name,
  point,
  committedAtMicros,
}: ResolvedPointInTime): ResolvedPointInTime {
  const { volume, run, lsn } = point;
  return { name, point: { volume, run, lsn }, committedAtMicros };
}
