/**
 * One page's records within some pieces of the log, oldest first. They are held as positions until the page
 * is materialized.
 */
import { type Lsn, NO_LSN, type PageNumber } from '../../../src/log/lsn.ts';
import type { PackedRecords } from '../../../src/log/packed-records.ts';
import { type PageRecord, type Piece, indexOf, pieceOf, placeOf } from './held-log.ts';

export class PageStretch {
  readonly #pieces: readonly Piece[];
  readonly #places: number[] = [];

  private constructor(pieces: readonly Piece[]) {
    this.#pieces = pieces;
  }

  /** The empty stretch, for a page that none of the pieces changes. */
  static readonly NONE = new PageStretch([]);

  /** Leaves out the records at whose positions, counted through all pieces, `skipped` has a 1. */
  static byPage(pieces: readonly Piece[], skipped: Uint8Array | null = null): Map<PageNumber, PageStretch> {
    const pages = new Map<PageNumber, PageStretch>();
    let position = 0;
    for (const [piece, { records }] of pieces.entries()) {
      for (let i = 0; i < records.length; i += 1) {
        if (skipped?.[position++] === 1) continue;
        const page = records.pageAt(i);
        let stretch = pages.get(page);
        if (stretch === undefined) {
          stretch = new PageStretch(pieces);
          pages.set(page, stretch);
        }
        stretch.#places.push(placeOf(piece, i));
      }
    }
    return pages;
  }

  get length(): number {
    return this.#places.length;
  }
  get firstLsn(): Lsn {
    return this.length === 0 ? NO_LSN : this.#lsnAt(0);
  }
  get lastLsn(): Lsn {
    return this.length === 0 ? NO_LSN : this.#lsnAt(this.length - 1);
  }

  /** The number of deltas after the last image record, and whether there is such an image. */
  get tail(): { readonly deltas: number; readonly hasImage: boolean } {
    for (let at = this.length - 1; at >= 0; at -= 1) {
      if (this.#recordsAt(at).kindAt(this.#indexAt(at)) === 'image')
        return { deltas: this.length - 1 - at, hasImage: true };
    }
    return { deltas: this.length, hasImage: false };
  }

  get bodyBytes(): number {
    let bytes = 0;
    for (let at = 0; at < this.length; at += 1) bytes += this.#recordsAt(at).bodyBytesAt(this.#indexAt(at));
    return bytes;
  }

  /** Returns the records with LSN > lsn. */
  recordsAfter(lsn: Lsn): PageRecord[] {
    const found: PageRecord[] = [];
    for (let at = 0; at < this.length; at += 1) {
      const [records, index] = [this.#recordsAt(at), this.#indexAt(at)];
      const own = records.lsnAt(index);
      if (own > lsn) found.push({ lsn: own, kind: records.kindAt(index), body: records.bodyAt(index) });
    }
    return found;
  }

  #lsnAt(at: number): Lsn {
    return this.#recordsAt(at).lsnAt(this.#indexAt(at));
  }
  #recordsAt(at: number): PackedRecords {
    const piece = this.#pieces[pieceOf(this.#places[at] as number)] as Piece;
    return piece.records;
  }
  #indexAt(at: number): number {
    return indexOf(this.#places[at] as number);
  }
}
