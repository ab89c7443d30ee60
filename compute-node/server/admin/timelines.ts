/**
 * The admin routes for clones, snapshots, backtracks and history windows. `at` and `to` are points in time as
 * users write them (src/timeline/point-in-time.ts), and `source` is VOLUME or VOLUME@WHEN.
 */
import * as v from 'valibot';
import { parsePointInTime, splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import type { ResolvedPointInTime } from '../../timelines/api.ts';
import { count, offByDefault, text } from './body.ts';
import { route } from './route.ts';

const TEN_YEARS_MS = 3_650 * 86_400_000;
const LIFETIME = 'must be a whole number of milliseconds, between one second and ten years';
const lifetime = v.pipe(
  v.number(LIFETIME),
  v.integer(LIFETIME),
  v.minValue(1_000, LIFETIME),
  v.maxValue(TEN_YEARS_MS, LIFETIME),
);

export const TIMELINE_ROUTES = {
  'POST /-/clones': route({
    what: 'creates a clone',
    need: { body: { source: 'read', name: 'branch' } },
    body: v.object({ source: text, name: text, expiresInMs: v.optional(lifetime) }),
    status: 201,
    handle: async ({ node, body }) => {
      const { expiresInMs } = body;
      const clone = await node.timelines.clone(splitPointInTime(body.source), body.name, { expiresInMs });
      return { ...clone, from: pointInTimeBody(clone.from) };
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
    body: v.object({ to: text, force: offByDefault }),
    handle: async ({ node, name: volume, body }) => {
      const { name, to, undo } = await node.timelines.backtrack(volume, parsePointInTime(body.to), {
        force: body.force,
      });
      return { name, to: pointInTimeBody(to), undo };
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

/** Copies only the public fields, so that clients cannot come to depend on internal ones. */
function pointInTimeBody({ name, point, committedAtMicros }: ResolvedPointInTime): ResolvedPointInTime {
  const { volume, run, lsn } = point;
  return { name, point: { volume, run, lsn }, committedAtMicros };
}
