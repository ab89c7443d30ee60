/**
 * The volume as one SQL thread has it: its pages, its newest state, and who reads at which point. All SQLite
 * connections of the thread see the volume through this.
 *
 * `head` is the CPL of the last MTR that was handed over; the main thread gives exactly that LSN to it.
 */
import { type Lsn, toLsn } from '../../../src/log/lsn.ts';
import type { PageChange } from '../../../src/log/record.ts';
import type { SharedPages } from '../shared-pages.ts';
import type { ThreadRole } from '../worker-messages.ts';
import type { Host } from './host.ts';
import type { Offload } from './offloading.ts';
import { PageCache } from './page-cache.ts';
import { PageSource } from './page-source.ts';
import { ReadSchemaVersions } from './read-schema-versions.ts';
import { type SchemaHistory, SchemaVersions, ToldSchemaVersions } from './schema-versions.ts';
import type { VolumeFile, VolumeView } from './volume-file.ts';

export interface VolumeStateOptions {
  readonly headLsn: Lsn;
  readonly pageCacheBytes: number;
  readonly pages: SharedPages | undefined;
  readonly role: ThreadRole;
  /** By another compute node: the newest is what VDL covers. */
  readonly isWrittenElsewhere: boolean;
  /** The changes up to `cpl`, one MTR. */
  readonly onHandOver: (cpl: Lsn, changes: readonly PageChange[]) => void;
}

export class VolumeState implements VolumeView {
  readonly cache: PageCache;
  readonly source: PageSource;
  /** Of statements that other threads run. */
  readonly offloads = new Set<Offload>();
  readonly toldSchemas = new ToldSchemaVersions();
  readonly schemas: SchemaHistory;
  readonly #isWrittenElsewhere: boolean;
  readonly #host: Host;
  readonly #onHandOver: VolumeStateOptions['onHandOver'];
  readonly #schemas: SchemaVersions;
  readonly #readers = new Set<VolumeFile>();
  #head: Lsn;
  #advancedVdl = -1;
  #databasePages = 0;

  constructor(host: Host, options: VolumeStateOptions) {
    const { headLsn, pageCacheBytes, pages, role, isWrittenElsewhere, onHandOver } = options;
    this.#host = host;
    this.#isWrittenElsewhere = isWrittenElsewhere;
    this.#onHandOver = onHandOver;
    this.#head = headLsn;
    this.#schemas = new SchemaVersions(headLsn);
    this.cache = new PageCache(pageCacheBytes, pages, isWrittenElsewhere ? 'reader' : role);
    this.source = new PageSource(host, this.cache);
    const own = isWrittenElsewhere ? new ReadSchemaVersions(this.source) : this.#schemas;
    this.schemas = role === 'writer' ? own : this.toldSchemas;
  }

  /** As last seen; 0: not yet. */
  get databasePages(): number {
    return this.#databasePages;
  }

  get lowestReadPoint(): number {
    let lowest: number = this.#host.vdl();
    for (const { readPoint } of this.#readers) lowest = Math.min(lowest, readPoint);
    for (const { readPoint } of this.offloads) lowest = Math.min(lowest, readPoint);
    return lowest;
  }

  /** A connection has a read point. */
  get isBeingRead(): boolean {
    return this.#readers.size > 0;
  }

  head(): Lsn {
    return this.#isWrittenElsewhere ? this.vdl() : this.#head;
  }

  vdl(): Lsn {
    return toLsn(this.#host.vdl());
  }

  handOver(changes: readonly PageChange[], frames: readonly Uint8Array[]): Lsn {
    for (let i = 0; i < changes.length; i += 1) {
      const { page } = changes[i] as PageChange;
      this.cache.putHandedOver(page, this.#head + 1 + i, frames[i] as Uint8Array);
    }
    this.#head = toLsn(this.#head + changes.length);
    this.#onHandOver(this.#head, changes);
    return this.#head;
  }

  schemaChanged(cpl: Lsn): void {
    this.#schemas.changed(cpl);
  }

  readPointTaken(file: VolumeFile): void {
    this.#readers.add(file);
  }

  readPointLeft(file: VolumeFile): void {
    this.#readers.delete(file);
    if (file.knownSizePages > 0) this.#databasePages = file.knownSizePages;
  }

  /** Now and then: VDL may have moved. */
  advance(): void {
    const vdl = this.#host.vdl();
    this.cache.advance(vdl, (from, through) => this.#isSeen(from, through));
    if (vdl !== this.#advancedVdl) {
      this.#advancedVdl = vdl;
      this.#schemas.forgetBelow(toLsn(vdl));
    }
    if (this.cache.isWaiting) this.#host.wantNews();
  }

  /** Up to `headLsn` others have written, and all of that is durable. */
  replaced(headLsn: Lsn): void {
    this.#head = headLsn;
    this.#schemas.changed(headLsn);
    this.cache.clear(headLsn);
  }

  /** Somebody reads at a point in between. */
  #isSeen(from: number, through: number): boolean {
    const isBetween = ({ readPoint }: { readonly readPoint: Lsn }): boolean =>
      readPoint >= from && readPoint <= through;
    for (const reader of this.#readers) if (isBetween(reader)) return true;
    for (const offload of this.offloads) if (isBetween(offload)) return true;
    return false;
  }
}
