/**
 * Sends requests to a volume's primary on another compute node. Only the primary knows how much of the open
 * run is durable, and only it can perform certain operations. The requests use its admin API.
 */
import type { Lsn, VolumeId } from '../../src/log/lsn.ts';
import { formatPointInTime, type PointInTime } from '../../src/timeline/point-in-time.ts';
import type { AgoFrom } from '../../src/timeline/resolve-point-in-time.ts';
import type { ReadPoint } from '../../src/log/run.ts';
import { callComputeNode, type Credentials } from '../cluster/io/compute-node-request.ts';
import type { VolumePrimary } from '../cluster/io/primary-survey.ts';
import type { Backtracked, BacktrackOptions } from './api.ts';

const RESOLVE_TIMEOUT_MS = 15_000;
/** A drop waits for the volume's last backup uploads. */
const DROP_TIMEOUT_MS = 60_000;
const SETTINGS_TIMEOUT_MS = 5_000;
/** After this time, a drop has the storage nodes stop the primary instead. */
const CLOSE_TIMEOUT_MS = 2_000;
/**
 * This exceeds the longest drain plus takeover, because a caller that timed out earlier would not get the
 * undo bookmark.
 */
const BACKTRACK_TIMEOUT_MS = 60_000;

/** A read point as it is sent between compute nodes. It serializes to JSON unchanged. */
export interface PointInTimeJson extends ReadPoint {
  readonly committedAtMicros: number | null;
  readonly requiredScls: readonly Lsn[];
}

/** Each method rejects with the primary's error, or with UNAVAILABLE if the primary does not respond. */
export interface PrimaryAccess {
  resolve(
    primary: VolumePrimary,
    name: string,
    pointInTime: PointInTime | null,
    agoFrom: AgoFrom,
  ): Promise<PointInTimeJson>;
  backtrack(
    primary: VolumePrimary,
    name: string,
    to: PointInTime,
    options?: BacktrackOptions,
  ): Promise<Backtracked>;
  /** Rejects IN_USE if the volume has connections. */
  drop(primary: VolumePrimary, name: string, volume: VolumeId, skipBackup: boolean): Promise<void>;
  /** Notifies the primary that the volume with this id was dropped. */
  closeDropped(primary: VolumePrimary, name: string, volume: VolumeId): Promise<void>;
  /** Notifies the primary that the volume's settings have changed. */
  followSettings(primary: VolumePrimary, name: string): Promise<void>;
  /** Flushes the volume's backup. Returns false if the backup still lacks durable commits. */
  flushBackup(primary: VolumePrimary, name: string): Promise<boolean>;
  /** Has any compute node store its usage of one volume, or of all. Returns false if some of it has to wait. */
  flushUsage(node: Omit<VolumePrimary, 'ageMs'>, name: string | null, timeoutMs: number): Promise<boolean>;
}

export function httpPrimaryAccess(credentials: Credentials): PrimaryAccess {
  const call = <Reply>(
    node: Omit<VolumePrimary, 'ageMs'>,
    path: string,
    body: object | null,
    timeoutMs: number,
  ) => callComputeNode(node, { path, body, credentials, timeoutMs }) as Promise<Reply>;
  const pathOf = (name: string): string => `/-/volumes/${encodeURIComponent(name)}`;
  return {
    resolve(primary, name, pointInTime, agoFrom) {
      const at = pointInTime === null ? '' : `&at=${encodeURIComponent(formatPointInTime(pointInTime))}`;
      return call(primary, `${pathOf(name)}/moment?ago-from=${agoFrom}${at}`, null, RESOLVE_TIMEOUT_MS);
    },
    backtrack(primary, name, to, options) {
      const body = { ...options, to: formatPointInTime(to) };
      return call(primary, `${pathOf(name)}/backtrack`, body, BACKTRACK_TIMEOUT_MS);
    },
    async drop(primary, name, volume, skipBackup) {
      const path = `${pathOf(name)}?volume=${volume}${skipBackup ? '&skip-backup=true' : ''}`;
      const request = { path, body: null, timeoutMs: DROP_TIMEOUT_MS };
      await callComputeNode(primary, { ...request, method: 'DELETE', credentials });
    },
    closeDropped: (primary, name, volume) =>
      call(primary, `${pathOf(name)}/dropped`, { volume }, CLOSE_TIMEOUT_MS),
    followSettings: (primary, name) => call(primary, `${pathOf(name)}/settings`, {}, SETTINGS_TIMEOUT_MS),
    async flushBackup(primary, name) {
      const path = `${pathOf(name)}/backup`;
      return (await call<{ isCurrent: boolean }>(primary, path, {}, RESOLVE_TIMEOUT_MS)).isCurrent;
    },
    flushUsage: async (node, volume, timeoutMs) =>
      (await call<{ isFlushed: boolean }>(node, '/-/usage', { volume }, timeoutMs)).isFlushed,
  };
}
