/**
 * Guesses which pages a newly opened volume needs, from the misses of others with the same schema. Customers' volumes
 * mostly run the same statements, and each miss blocks a thread. Only page numbers pass between volumes.
 */
import { createHash } from 'node:crypto';
import { BoundedMap } from '../../../src/base/bounded-map.ts';
import { HEADER_BYTES } from '../database-file/sqlite-header.ts';

const MAX_SCHEMAS = 64;
/** A wrong guess costs a frame for as long as the volume is awake. */
const MAX_PAGES = 8;

/** Oldest first. */
const bySchema = new BoundedMap<string, LikelyPages>(MAX_SCHEMAS);

export class LikelyPages {
  /** Newest first. */
  pages: readonly number[] = [];

  /** `firstPage` holds the root of the schema. */
  static of(firstPage: Uint8Array): LikelyPages {
    const key = createHash('sha256').update(firstPage.subarray(HEADER_BYTES)).digest('base64');
    const likely = bySchema.get(key) ?? new LikelyPages();
    bySchema.set(key, likely);
    return likely;
  }

  noteMiss(page: number): void {
    if (!this.pages.includes(page)) this.pages = [page, ...this.pages.slice(0, MAX_PAGES - 1)];
  }
}
