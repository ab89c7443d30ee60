/**
 * The admin routes for timelines. `WHEN` is a point in time as users write it (src/timeline/point-in-time.ts). A
 * source is `VOLUME` or `VOLUME@WHEN`.
 *
 *   GET    /-/tree                              {volumes: [VolumeNode]}, with each one's parent and size
 *   POST   /-/clones                            {source, name} → 201
 *   DELETE /-/volumes/NAME[?force=true]         drops the volume; with force, even if it is in use
 *   POST   /-/volumes/NAME/backtrack            {to: WHEN} → the new position and the undo bookmark
 *   GET    /-/volumes/NAME/snapshots            {snapshots: […]}
 *   POST   /-/volumes/NAME/snapshots            {name, at?: WHEN} → 201
 *   DELETE /-/volumes/NAME/snapshots/SNAPSHOT   drops the snapshot
 *   GET    /-/volumes/NAME/settings             {name, foreignKeys}
 *   PUT    /-/volumes/NAME/settings             {foreignKeys?: boolean}
 *   GET    /-/volumes/NAME/window               how far back the volume can be read
 *   PUT    /-/volumes/NAME/window               {windowMs}
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { Timers } from '../../../src/env/env.ts';
import { parseMoment, splitMoment } from '../../../src/timeline/point-in-time.ts';
import type { AccessClient } from '../access/caller.ts';
import type { AdminCall } from './call.ts';
import { flagField, readJson, sendJson, textField } from './http.ts';
import { pause } from '../../cluster/io/pause.ts';
import { readableVolumes } from '../../volumes/timelines/volume-tree.ts';
import type { HistoryWindow, ResolvedMoment, Timelines } from '../../volumes/timelines/api.ts';

const WINDOW_TIMEOUT_MS = 1_500;

/** Handles a timeline route, or returns false for any other route. */
export async function answerTimelines(
  timelines: Timelines,
  { route, name: volume, part, search }: AdminCall,
  { grants }: Pick<AccessClient, 'grants'>,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<boolean> {
  switch (route) {
    case 'GET tree':
      sendJson(response, 200, { volumes: readableVolumes(await timelines.volumes(), grants) });
      return true;
    case 'POST clones': {
      const body = await readJson(request);
      const source = splitMoment(textField(body, 'source'));
      const { name, volume, from } = await timelines.clone(source, textField(body, 'name'));
      sendJson(response, 201, { name, volume, from: momentBody(from) });
      return true;
    }
    case 'DELETE volumes/NAME': {
      const force = search.get('force') === 'true';
      sendJson(response, 200, await timelines.drop(volume, { force }));
      return true;
    }
    case 'POST volumes/NAME/backtrack': {
      const moment = parseMoment(textField(await readJson(request), 'to'));
      const { name, to, undo } = await timelines.backtrack(volume, moment);
      sendJson(response, 200, { name, to: momentBody(to), undo });
      return true;
    }
    case 'GET volumes/NAME/snapshots':
      sendJson(response, 200, { snapshots: await timelines.snapshots(volume) });
      return true;
    case 'POST volumes/NAME/snapshots': {
      const body = await readJson(request);
      const at = body.at === undefined ? null : parseMoment(textField(body, 'at'));
      sendJson(response, 201, await timelines.createSnapshot(volume, textField(body, 'name'), at));
      return true;
    }
    case 'DELETE volumes/NAME/snapshots/NAME':
      sendJson(response, 200, await timelines.dropSnapshot(volume, part));
      return true;
    case 'GET volumes/NAME/settings':
      sendJson(response, 200, await timelines.settings(volume));
      return true;
    case 'PUT volumes/NAME/settings': {
      const foreignKeys = flagField(await readJson(request), 'foreignKeys');
      const change = foreignKeys === undefined ? {} : { foreignKeys };
      sendJson(response, 200, await timelines.changeSettings(volume, change));
      return true;
    }
    case 'GET volumes/NAME/window':
      sendJson(response, 200, await timelines.window(volume));
      return true;
    case 'PUT volumes/NAME/window': {
      const windowMs = (await readJson(request)).windowMs;
      if (typeof windowMs !== 'number' || !Number.isSafeInteger(windowMs) || windowMs < 0) {
        throw new TidemarkError('BAD_REQUEST', 'windowMs must be a whole number of milliseconds');
      }
      sendJson(response, 200, await timelines.setWindow(volume, windowMs));
      return true;
    }
    default:
      return false;
  }
}

/**
 * Returns the history windows of open volumes. It omits those that take too long, because the status must
 * also work during an outage.
 */
export async function windowsOf(
  timelines: Pick<Timelines, 'window'>,
  names: readonly string[],
  timers: Timers,
): Promise<Readonly<Record<string, HistoryWindow>>> {
  const late = pause(timers, WINDOW_TIMEOUT_MS).then(() => null);
  const windows = await Promise.all(
    names.map(async (name) => [name, await Promise.race([timelines.window(name).catch(() => null), late])]),
  );
  return Object.fromEntries(windows.filter(([, window]) => window !== null));
}

/** Copies only the public fields, so that clients cannot come to depend on internal ones. */
function momentBody({ name, point, committedAtMicros }: ResolvedMoment): ResolvedMoment {
  const { volume, run, lsn } = point;
  return { name, point: { volume, run, lsn }, committedAtMicros };
}
