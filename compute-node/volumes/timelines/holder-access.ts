/**
 * A volume that another compute node holds: moments in the open run, of which only that one knows how far it
 * is durable, and what only the holder can do. Compute nodes reach each other through their administration
 * interface (`GET /-/volumes/NAME/moment?at=WHEN&ago-from=…`, `POST /-/volumes/NAME/backtrack`, `POST
 * /-/volumes/NAME/settings`, `POST /-/volumes/NAME/backup`, `DELETE /-/volumes/NAME`).
 */
import type { Lsn } from '../../../src/log/lsn.ts';
import { formatMoment, type Moment } from '../../../src/timeline/moment.ts';
import type { AgoFrom } from '../../../src/timeline/resolve-moment.ts';
import type { ReadPoint } from '../../../src/log/run.ts';
import { askComputeNode, type Credentials } from '../../cluster/io/ask-compute-node.ts';
import type { VolumeHolder } from '../../cluster/io/holder.ts';
import type { Backtracked } from './api.ts';

const RESOLVE_TIMEOUT_MS = 15_000;
/** A drop waits for the volume's last backup uploads. */
const DROP_TIMEOUT_MS = 60_000;
const SETTINGS_TIMEOUT_MS = 5_000;
/**
 * Longer than the drain of a volume and a take-over take at most: who gave up earlier would not learn the
 * bookmark.
 */
const BACKTRACK_TIMEOUT_MS = 60_000;

/** A read point as one compute node tells another. JSON carries it as it is. */
export interface ToldMoment extends ReadPoint {
  readonly committedAtMicros: number | null;
  readonly requiredScls: readonly Lsn[];
}

/** All reject with what it says, UNAVAILABLE when it says nothing. */
export interface HolderAccess {
  resolve(holder: VolumeHolder, name: string, moment: Moment | null, agoFrom: AgoFrom): Promise<ToldMoment>;
  backtrack(holder: VolumeHolder, name: string, to: Moment): Promise<Backtracked>;
  /** Rejects IN_USE if the volume has connections. */
  drop(holder: VolumeHolder, name: string): Promise<void>;
  /** The volume's settings have changed. */
  followSettings(holder: VolumeHolder, name: string): Promise<void>;
  /** False: its backup still lacks something that is durable. */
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
