/**
 * Tracks the pages that were sent to bulk-loaded volumes, and the disks that they reached. A volume may
 * appear only when four of the six copies of every protection group have all their pages.
 */
import type { IncomingRequest, OutgoingReply } from '../../../src/adapters/grpc/server.ts';
import { nodeImages } from '../../../src/adapters/snappy.ts';
import type { KvOp } from '../../../src/env/env.ts';
import type { Epoch } from '../../../src/log/epoch.ts';
import { type NodeId, type PageNumber, pgOfPage, type VolumeId } from '../../../src/log/lsn.ts';
import { rowsOfBlock } from '../../../src/log/page-rows.ts';
import { WRITE_QUORUM } from '../../../src/quorum/quorum.ts';
import { BULK_LOADED_LSN } from '../../../src/register/bulk-loaded.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { IMAGE, KIND, parseKey, parsePageKey } from '../../../storage-node/core/api/keys.ts';
import type { ExtentDirectory } from '../../support/storage/memory-extent-disk.ts';
import type { World } from '../world/world.ts';
import { rowsOf } from './extents.ts';

export interface BulkLoadedPages {
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly committedAtMicros: number;
  readonly pages: ReadonlyMap<PageNumber, Uint8Array>;
}

export class BulkLoadedVolumes {
  readonly #world: World;
  readonly #onBulkLoaded: (bulkLoaded: BulkLoadedPages) => void;
  readonly #sent = new Map<VolumeId, Map<PageNumber, Uint8Array>>();
  /** The protection groups whose pages have been reported, as `volume/pg`. */
  readonly #reported = new Set<string>();
  /** Maps `node volume` to the bulk-loaded pages that have been on that node's disk. */
  readonly #kept = new Map<string, Set<PageNumber>>();

  /**
   * `onBulkLoaded` gets a volume's pages so far at the first check of each protection group, because later
   * groups may still be receiving theirs. The last call has all pages, and precedes the volume's manifest.
   */
  constructor(world: World, onBulkLoaded: (bulkLoaded: BulkLoadedPages) => void) {
    this.#world = world;
    this.#onBulkLoaded = onBulkLoaded;
  }

  onExchange(request: IncomingRequest, reply: OutgoingReply): void {
    if (request.method === 'loadPages' && reply.method === 'loadPages' && reply.body.refusal === null) {
      const { volume, rows: block } = request.body;
      const pages = this.#sent.get(volume) ?? new Map<PageNumber, Uint8Array>();
      this.#sent.set(volume, pages);
      const rows = rowsOfBlock(block);
      for (let i = 0; i < rows.length; i += 1)
        pages.set(rows.pageAt(i), nodeImages.unpack(rows.bodyAt(i, block)));
    }
    if (request.method === 'checkBulkLoad') {
      const { volume, pg, epoch, committedAtMicros } = request.body;
      if (this.#reported.has(`${volume}/${pg}`)) return;
      this.#reported.add(`${volume}/${pg}`);
      this.#onBulkLoaded({ volume, epoch, committedAtMicros, pages: this.#sent.get(volume) ?? new Map() });
    }
  }

  onStoreSynced(node: NodeId, ops: readonly KvOp[], extents: ExtentDirectory): void {
    const note = (key: Uint8Array, page: PageNumber): void => {
      const name = `${node} ${parseKey(key)?.volume}`;
      this.#kept.set(name, (this.#kept.get(name) ?? new Set()).add(page));
    };
    for (const op of ops) {
      if (op.type === 'put' && op.key[0] === KIND.map) {
        const { rows, areIntact } = rowsOf(extents, op);
        for (let i = 0; i < rows.length; i += 1)
          if (areIntact[i] && rows.lsnAt(i) === BULK_LOADED_LSN) note(op.key, rows.pageAt(i));
      }
      if (op.type !== 'put' || op.key[0] !== KIND.page) continue;
      const { page, lsn, kind } = parsePageKey(op.key);
      if (lsn === BULK_LOADED_LSN && kind === IMAGE) note(op.key, page);
    }
  }

  /** Checks a volume's first manifest. */
  onManifestChosen({ volume, pgPages, pgs }: ManifestValue): void {
    const pages = [...(this.#sent.get(volume)?.keys() ?? [])];
    for (const { pg, members } of pgs) {
      const own = pages.filter((page) => pgOfPage(page, pgPages) === pg);
      const whole = members.filter((node) => {
        const kept = this.#kept.get(`${node} ${volume}`);
        return own.every((page) => kept?.has(page) === true);
      });
      if (whole.length < WRITE_QUORUM)
        this.#world.violate('filled', `${volume}/${pg} appears with its pages on ${whole.length} disks`);
    }
  }
}
