/** A client for the backup routes of the admin API. */
import type { Verification } from '../../../compute-node/features/backup/archive/label.ts';
import type { BackupSummary } from '../../../compute-node/features/backup/archive/summary.ts';
import type { RestoreSelection } from '../../../compute-node/features/backup/restore/choose.ts';
import type {
  Rebuilt,
  RebuiltState,
  RestoreProgress,
} from '../../../compute-node/features/backup/restore/messages.ts';
import type { BackupStatus } from '../../../compute-node/features/backup/status.ts';
import type { PageEnd, PageQuery } from '../../../src/access/paging.ts';
import { formatPointInTime } from '../../../src/timeline/point-in-time.ts';
import type { AdminClient } from '../../remote/admin.ts';
import type { ImportSource } from '../../../compute-node/engine/api.ts';
import { encodeRequest, type ResponseOf } from '../../../compute-node/server/admin/api.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { sqlSettingsOf } from '../../../src/register/settings.ts';
import { endedBefore } from '../../remote/unreachable.ts';
import { type SentDatabase, seenAs, uploadDatabase } from '../import/transfer.ts';

/** Some requests have no timeout, because their duration grows with the amount of data. */
const NO_TIMEOUT = 0;
const PAGES_PER_CHUNK = 256;

export class BackupClient {
  readonly #admin: AdminClient;

  constructor(admin: AdminClient) {
    this.#admin = admin;
  }

  async status(query: PageQuery = {}): Promise<BackupStatus & Partial<PageEnd>> {
    // The route has a shorter response only for `?own=true`.
    return (await this.#admin.call('GET /-/backup', { query })) as BackupStatus;
  }

  async list(): Promise<readonly BackupSummary[]> {
    return (await this.#admin.call('GET /-/backups', {}, NO_TIMEOUT)).backups;
  }

  /** Brings the volume's backup up to date. Returns false if it still lacks some durable commits. */
  async flush(volume: string): Promise<boolean> {
    return (await this.#admin.call('POST /-/volumes/NAME/backup', { names: [volume] })).isCurrent;
  }

  verify(volume: string): Promise<Verification> {
    return this.#admin.call('POST /-/volumes/NAME/verify-backup', { names: [volume] }, NO_TIMEOUT);
  }

  async retireKeys(newest: string, retire: readonly string[]): Promise<void> {
    await this.#admin.call('POST /-/backup-keys', { body: { newest, retire: [...retire] } }, NO_TIMEOUT);
  }

  nameState(name: string): Promise<ResponseOf<'GET /-/restores/NAME'>> {
    return this.#admin.call('GET /-/restores/NAME', { names: [name] });
  }

  /**
   * Stores a database that this process has rebuilt, and returns the compute node's notes. `tenantId` is what `nameState`
   * said before the rebuild, and the compute node refuses if that has changed.
   */
  async install(
    name: string,
    rebuilt: Rebuilt,
    source: ImportSource,
    {
      tenantId,
      onProgress,
    }: { readonly tenantId?: string | null; readonly onProgress?: (progress: RestoreProgress) => void },
  ): Promise<readonly string[]> {
    const { profile, sizeBytes: total } = rebuilt;
    const query = { volume: JSON.stringify({ ...sqlSettingsOf(rebuilt), profile }), ...seenAs(tenantId) };
    const { notes } = await uploadDatabase(
      this.#admin,
      encodeRequest('PUT /-/restores/NAME', { names: [name], query }),
      name,
      sentBackup(name, source),
      (done) => onProgress?.({ phase: 'writing', done, total }),
      (done) => onProgress?.({ phase: 'sending', done, total }),
    );
    return notes;
  }

  async restore(
    { name: volume, pointInTime, id, fromCluster }: RestoreSelection,
    name: string,
    check: boolean,
    onProgress: (progress: RestoreProgress) => void,
  ): Promise<RebuiltState> {
    const at = pointInTime === null ? null : formatPointInTime(pointInTime);
    let cause: unknown;
    try {
      for await (const line of this.#admin.lines('POST /-/restores', {
        body: { volume, at, id, fromCluster, name, check },
      })) {
        if (line.done === true) return line.restored;
        onProgress(line);
      }
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ECONNRESET') throw error;
      cause = error;
    }
    throw endedBefore(
      'it reported the result of the restore',
      'OUTCOME_UNKNOWN',
      `Volume ${name} was restored either completely or not at all. Check it, and restore again if necessary.`,
      cause,
    );
  }
}

export function sentBackup(name: string, { pages, read }: ImportSource): SentDatabase {
  return {
    path: `the backup of ${name}`,
    sizeBytes: pages * PAGE_SIZE_BYTES,
    async *chunks() {
      for (let first = 1; first <= pages; first += PAGES_PER_CHUNK)
        yield await read(first, Math.min(PAGES_PER_CHUNK, pages - first + 1));
    },
  };
}
