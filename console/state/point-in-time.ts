/**
 * Resolves and formats points in time. A relative time or a snapshot is resolved to an LSN once, so that all
 * screens and requests see the same state.
 */
import { admin } from '../api/admin.ts';
import { go, type Place, place } from './place.ts';
import { Store } from './store.ts';

/** Commit timestamps by VOLUME@lsn:N. A timestamp is null if it is unknown. */
export const stamps = new Store<ReadonlyMap<string, number | null>>(new Map());

const SETTLED = /^lsn:\d+$/;

export function isSettled(pointInTime: string | null): boolean {
  return pointInTime === null || SETTLED.test(pointInTime);
}

/** Switches all screens to a point in time, and goes to `where`, in one step of the browser's history. Rejects with ApiError if it cannot be read. */
export async function look(volume: string, at: string, where: Partial<Place> = place.value): Promise<void> {
  const pointInTime = await settle(volume, withZone(at));
  go({ ...where, volume, pointInTime });
}

const TIME_WITHOUT_ZONE = /^(\d{4}-\d{2}-\d{2})(?:[T ](\d{2}:\d{2})(:\d{2}(?:\.\d+)?)?)?$/i;

/** The page shows local times, so a time without a zone is local too. The compute node would read it as UTC. */
function withZone(at: string): string {
  const [, day, time = '00:00', seconds = ''] = TIME_WITHOUT_ZONE.exec(at) ?? [];
  const offsetMinutes = -new Date(`${day}T${time}`).getTimezoneOffset();
  if (day === undefined || Number.isNaN(offsetMinutes)) return at;
  const offset = new Date(Math.abs(offsetMinutes) * 60_000).toISOString().slice(11, 16);
  return `${day}T${time}${seconds}${offsetMinutes < 0 ? '-' : '+'}${offset}`;
}

async function settle(volume: string, at: string): Promise<string> {
  const { lsn, committedAtMicros } = await admin.pointInTime(volume, at);
  const pointInTime = `lsn:${lsn}`;
  stamps.set(new Map(stamps.value).set(`${volume}@${pointInTime}`, committedAtMicros));
  return pointInTime;
}

/** Replaces the point in time in the URL with its LSN. Rejects if it cannot be resolved. */
export async function settleAddress(): Promise<void> {
  const { volume, pointInTime } = place.value;
  if (pointInTime === null || stamps.value.has(`${volume}@${pointInTime}`)) return;
  const settled = await settle(volume, pointInTime);
  const here = place.value;
  if (here.volume !== volume || here.pointInTime !== pointInTime) return;
  go({ ...here, pointInTime: settled }, { isReplacing: true });
}

/** Formats a time as `14:03:11`, with the date unless it is today. */
export function timeText(micros: number, nowMs = Date.now()): string {
  const then = new Date(micros / 1_000);
  const isToday = then.toDateString() === new Date(nowMs).toDateString();
  const time = then.toLocaleTimeString(undefined, { hour: '2-digit', minute: '2-digit', second: '2-digit' });
  return isToday
    ? time
    : `${then.toLocaleDateString(undefined, { month: 'short', day: 'numeric' })}, ${time}`;
}

const UNITS: readonly (readonly [Intl.RelativeTimeFormatUnit, number])[] = [
  ['day', 86_400],
  ['hour', 3_600],
  ['minute', 60],
  ['second', 1],
];

const RELATIVE = new Intl.RelativeTimeFormat('en', { numeric: 'auto' });

/** Formats a relative time, such as `5 minutes ago`. */
export function agoText(micros: number, nowMs = Date.now()): string {
  const seconds = Math.max(0, Math.round(nowMs / 1_000 - micros / 1_000_000));
  const [unit, size] = UNITS.find(([, length]) => seconds >= length) ?? (['second', 1] as const);
  return RELATIVE.format(-Math.floor(seconds / size), unit);
}
