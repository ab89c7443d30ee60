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
  /** Rejects IN_USE if the volume has connections. A node of release 0.5.0 ignores the id. */
  drop(primary: VolumePrimary, name: string, volume: VolumeId): Promise<void>;
  /** Notifies the primary that the volume with this id was dropped. A node of release 0.5.0 rejects. */
  closeDropped(primary: VolumePrimary, name: string, volume: VolumeId): Promise<void>;
  /** Notifies the primary that the volume's settings have changed. */
  followSettings(primary: VolumePrimary, name: string): Promise<void>;
  /** Flushes the volume's backup. Returns false if the backup still lacks durable commits. */
  flushBackup(primary: VolumePrimary, name: string): Promise<boolean>;
}

export function httpPrimaryAccess(credentials: Credentials): PrimaryAccess {
  const pathOf = (name: string): string => `/-/volumes/${encodeURIComponent(name)}`;
  return {
    async resolve(primary, name, pointInTime, agoFrom) {
      const at =
        pointInTime === null
          ? ''
          : `?at=${encodeURIComponent(formatPointInTime(pointInTime))}&ago-from=${agoFrom}`;
      const path = `${pathOf(name)}/moment${at}`;
      const nodeRequest = { path, body: null, credentials, timeoutMs: RESOLVE_TIMEOUT_MS };
      return (await callComputeNode(primary, nodeRequest)) as PointInTimeJson;
    },
    async backtrack(primary, name, to, options) {
      const path = `${pathOf(name)}/backtrack`;
      const nodeRequest = {
        path,
        body: { ...options, to: formatPointInTime(to) },
        credentials,
        timeoutMs: BACKTRACK_TIMEOUT_MS,
      };
      return (await callComputeNode(primary, nodeRequest)) as Backtracked;
    },
    async drop(primary, name, volume) {
      await callComputeNode(primary, {
        path: `${pathOf(name)}?volume=${volume}`,
        method: 'DELETE',
        body: null,
        credentials,
        timeoutMs: DROP_TIMEOUT_MS,
      });
    },
    async closeDropped(primary, name, volume) {
      const path = `${pathOf(name)}/dropped`;
      await callComputeNode(primary, { path, body: { volume }, credentials, timeoutMs: CLOSE_TIMEOUT_MS });
    },
    async flushBackup(primary, name) {
      const nodeRequest = {
        path: `${pathOf(name)}/backup`,
        body: {},
        credentials,
        timeoutMs: RESOLVE_TIMEOUT_MS,
      };
      return ((await callComputeNode(primary, nodeRequest)) as { readonly isCurrent: boolean }).isCurrent;
    },
    async followSettings(primary, name) {
      const path = `${pathOf(name)}/settings`;
      await callComputeNode(primary, { path, body: {}, credentials, timeoutMs: SETTINGS_TIMEOUT_MS });
    },
  };
}
