/**
 * Defines the bulk load that imports and restores use. A new volume's pages bypass the log and
 * are written once to each disk, in page form. The caller supplies a whole database in page order, and the
 * volume appears atomically at the end or not at all.
 *
 *     const load = await loader.open('shop', { committedAtMicros });
 *     try {
 *       for (…) await load.write(firstPage, bytes);
 *       await load.finish(pageCount);
 *     } catch (error) {
 *       await load.abort();
 *       throw error;
 *     }
 */
import type { VolumeId } from '../../src/log/lsn.ts';
import type { VolumeMode } from '../../src/register/mode.ts';
import type { SettingsChange } from '../../src/register/settings.ts';
import type { Tenant } from '../../src/register/tenant.ts';

export interface BulkLoadSettings extends SettingsChange {
  /**
   * The commit time of the loaded state, in microseconds since 1970. Points in time of the new volume,
   * including its first, are resolved against it. The default is now.
   */
  readonly committedAtMicros?: number;
  /** The history window. The default is that of any volume created on this node. */
  readonly windowMs?: number;
  /** A tenant that is recovered from a backup, or a new one's group. It is committed together with the name. */
  readonly tenant?: Partial<Tenant> | undefined;
  /** The volume's first mode, which is committed before the name. */
  readonly mode?: VolumeMode;
  /** If true, the name may be in use, and the caller assigns it right after `finish`. */
  readonly isUnnamed?: boolean;
}

/** A bulk load in progress. Its methods must be called one at a time. */
export interface BulkLoad {
  readonly name: string;
  readonly volume: VolumeId;
  /**
   * Writes consecutive pages starting at `firstPage`. `bytes` is a multiple of 4,096 bytes long, from a few
   * KiB to many MiB. Page numbers must ascend across calls, and skipped pages count as never written. Pages
   * must be in a volume's format: the header in page 1 has journal mode 1 and the page count.
   *
   * Resolves when more pages may be written, which bounds memory use. The caller may then reuse `bytes`.
   * Rejects with NO_QUORUM if too few storage nodes keep up, after which the caller must call `abort`.
   */
  write(firstPage: number, bytes: Uint8Array): Promise<void>;
  /**
   * Completes the load. `pageCount` is the database's size in pages, and `tenant` replaces that of the
   * settings. Resolves when four of six copies of
   * every PG are on disk, read back and verified, and the name refers to the volume. Rejects with
   * VOLUME_EXISTS if the name was taken meanwhile, NO_QUORUM or CORRUPT. The caller must then call `abort`.
   */
  finish(pageCount: number, tenant?: Partial<Tenant>): Promise<BulkLoadedVolume>;
  /** Deletes what was loaded so far. Never rejects, and does nothing after `finish` has resolved. */
  abort(): Promise<void>;
}

export interface BulkLoadedVolume {
  readonly name: string;
  readonly volume: VolumeId;
  readonly pages: number;
  /** The LSN of the volume's first point in time, which is the loaded state. */
  readonly lsn: number;
}
