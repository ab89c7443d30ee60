/**
 * Sends requests to a volume's primary on another compute node. Only the primary knows how much of the open
 * run is durable, and only it can perform certain operations. The requests use its admin API:
 * `GET /-/volumes/NAME/moment?at=WHEN&ago-from=…`, `POST /-/volumes/NAME/backtrack`,
 * `POST /-/volumes/NAME/settings`, `POST /-/volumes/NAME/backup` and `DELETE /-/volumes/NAME`.
 */
import type { Lsn } from '../../../src/log/lsn.ts';
import { formatMoment, type Moment } from '../../../src/timeline/point-in-time.ts';
import type { AgoFrom } from '../../../src/timeline/resolve-point-in-time.ts';
import type { ReadPoint } from '../../../src/log/run.ts';
import { askComputeNode, type Credentials } from '../../cluster/io/compute-node-request.ts';
import type { VolumeHolder } from '../../cluster/io/primary-survey.ts';
import type { Backtracked } from './api.ts';

const RESOLVE_TIMEOUT_MS = 15_000;
/** A drop waits for the volume's last backup uploads. */
const DROP_TIMEOUT_MS = 60_000;
const SETTINGS_TIMEOUT_MS = 5_000;
/**
 * This exceeds the longest drain plus takeover, because a caller that timed out earlier would not get the
 * undo bookmark.
 */
const BACKTRACK_TIMEOUT_MS = 60_000;

/** A read point as it is sent between compute nodes. It serializes to JSON unchanged. */
export interface ToldMoment extends ReadPoint {
  readonly committedAtMicros: number | null;
  readonly requiredScls: readonly Lsn[];
}

/** Each method rejects with the primary's error, or with UNAVAILABLE if the primary does not respond. */
export interface HolderAccess {
  resolve(holder: VolumeHolder, name: string, moment: Moment | null, agoFrom: AgoFrom): Promise<ToldMoment>;
  backtrack(holder: VolumeHolder, name: string, to: Moment): Promise<Backtracked>;
  /** Rejects IN_USE if the volume has connections. */
  drop(holder: VolumeHolder, name: string): Promise<void>;
  /** Notifies the primary that the volume's settings have changed. */
  followSettings(holder: VolumeHolder, name: string): Promise<void>;
  /** Flushes the volume's backup. Returns false if the backup still lacks durable commits. */
  flushBackup(holder: VolumeHolder, name: string): Promise<boolean>;
}

export function httpHolderAccess(credentials: Credentials): HolderAccess {
  const pathOf = (name: string): string => `/-/volumes/${encodeURIComponent(name)}`;
  return {
    async resolve(holder, name, moment, agoFrom) {
      const at = moment === null ? '' : `?at=${encodeURIComponent(formatMoment(moment))}&ago-from=${agoFrom}`;
      const path = `${pathOf(name)}/moment${at}`;
      const question = { path, body: null, credentials, timeoutMs: RESOLVE_TIMEOUT_MS };
      return (await askComputeNode(holder, question)) as ToldMoment;
    },
    async backtrack(holder, name, to) {
      const path = `${pathOf(name)}/backtrack`;
      const question = { path, body: { to: formatMoment(to) }, credentials, timeoutMs: BACKTRACK_TIMEOUT_MS };
      return (await askComputeNode(holder, question)) as Backtracked;
    },
    async drop(holder, name) {
      await askComputeNode(holder, {
        path: pathOf(name),
        method: 'DELETE',
        body: null,
        credentials,
        timeoutMs: DROP_TIMEOUT_MS,
      });
    },
    async flushBackup(holder, name) {
      const question = {
        path: `${pathOf(name)}/backup`,
        body: {},
        credentials,
        timeoutMs: RESOLVE_TIMEOUT_MS,
      };
      return ((await askComputeNode(holder, question)) as { readonly isCurrent: boolean }).isCurrent;
    },
    async followSettings(holder, name) {
      const path = `${pathOf(name)}/settings`;
      await askComputeNode(holder, { path, body: {}, credentials, timeoutMs: SETTINGS_TIMEOUT_MS });
    },
  };
}
