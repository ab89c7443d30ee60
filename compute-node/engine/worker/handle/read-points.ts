/**
 * Chooses a handle's read points, and tracks what its client has seen and written.
 *
 * The read mode determines a statement's read point when SQLite takes its SHARED lock:
 * - 'durable' reads at VDL, or at the head if this client has seen or written something newer.
 * - 'head' reads at the newest submitted MTR, as writes and transactions require. A transaction that has only
 *   read stays before a large commit, for which its results would otherwise wait.
 */
import { type Lsn, NO_LSN, toLsn } from '../../../../src/log/lsn.ts';
import type { ClientMemory } from '../../client-memory.ts';
import { LOCK, type VolumeFile, type VolumeView } from '../vfs/volume-file.ts';
import type { CachedSchema } from './schema-versions.ts';
import type { HandleUser } from './handle-types.ts';

export type ReadMode = 'durable' | 'head';

export class ReadPoints {
  mode: ReadMode = 'durable';
  /** The highest CPL that the current client has written or seen. */
  seenLsn: Lsn = NO_LSN;
  /** The CPL of the newest MTR made on this handle. */
  lastCommit: Lsn = NO_LSN;
  /** The number of redo records that the current client has written. */
  writtenRecords = 0;
  readonly #view: VolumeView;
  readonly #file: VolumeFile;
  readonly #schema: CachedSchema;
  /** The file's newest version when a user last left, and the user that has read or written it. */
  #newest: { readonly lsn: number; readonly leftBy: HandleUser | null } = { lsn: NO_LSN, leftBy: null };

  constructor(view: VolumeView, file: VolumeFile, schema: CachedSchema) {
    this.#view = view;
    this.#file = file;
    this.#schema = schema;
  }

  /** Continues from a client's previous handle. `memory` is null for a new client. */
  lend(memory: ClientMemory | null): void {
    this.seenLsn = memory?.seenLsn ?? NO_LSN;
    this.writtenRecords = memory?.writtenRecords ?? 0;
    this.mode = 'durable';
  }

  noteLeft(user: HandleUser | null): void {
    const lsn = this.#file.newestVersion;
    if (lsn > this.#newest.lsn) this.#newest = { lsn, leftBy: user };
  }

  /** Returns true if another open connection has left pages here that are not durable yet; see `shownLsn`. */
  isAheadOf(user: HandleUser): boolean {
    const { lsn, leftBy } = this.#newest;
    return leftBy !== user && leftBy?.isClosing === false && lsn > this.#view.vdl();
  }

  /** Returns the read point of the open snapshot, or else that of the next one. */
  current(user: HandleUser | null): Lsn {
    return this.#file.lock === LOCK.none ? this.next(user) : this.#file.readPoint;
  }

  next(user: HandleUser | null): Lsn {
    const vdl = this.#view.vdl();
    const own = this.mode === 'head' || this.seenLsn > vdl ? this.#head(user) : vdl;
    const point = user?.givenReadPoint ?? own;
    if (point > this.seenLsn) this.seenLsn = point;
    this.#schema.readFrom(point);
    return point;
  }

  /**
   * Returns the LSN that must be durable before results are released. A result is no newer than its read points, nor
   * than the newest page that it can come from. PRAGMAs can reveal more than pages do: data_version shows
   * that other clients have committed.
   */
  shownLsn(queriesPragma: boolean): Lsn {
    const { newestVersion } = this.#file;
    return queriesPragma || newestVersion >= this.seenLsn ? this.seenLsn : toLsn(newestVersion);
  }

  committed(cpl: Lsn, records: number): void {
    this.lastCommit = cpl;
    this.writtenRecords += records;
    this.seenLsn = cpl;
    this.#schema.committed(cpl);
  }

  #head(user: HandleUser | null): Lsn {
    const mayWrite = this.#file.isPrivate || user?.holdsWriterLock() === true;
    return mayWrite ? this.#view.head() : this.#view.readableHead(this.seenLsn);
  }
}
