/**
 * Guesses which pages a newly opened volume needs, from the misses of others with the same schema. Customers' volumes
 * mostly run the same statements, and each miss blocks a thread. Only page numbers pass between volumes.
 */
import { createHash } from 'node:crypto';
import { HEADER_BYTES } from '../database-file/sqlite-header.ts';

const MAX_SCHEMAS = 64;
/** A wrong guess costs a frame for as long as the volume is awake. */
const MAX_PAGES = 8;

/** Oldest first. */
const bySchema = new Map<string, LikelyPages>();

export class LikelyPages {
  /** Newest first. */
  pages: readonly number[] = [];

  /** `firstPage` holds the root of the schema. */
  static of(firstPage: Uint8Array): LikelyPages {
    const key = createHash('sha256').update(firstPage.subarray(HEADER_BYTES)).digest('base64');
    const likely = bySchema.get(key) ?? new LikelyPages();
    bySchema.delete(key);
    bySchema.set(key, likely);
    const [oldest = key] = bySchema.keys();
    if (bySchema.size > MAX_SCHEMAS) bySchema.delete(oldest);
    return likely;
  }

  noteMiss(page: number): void {
    if (!this.pages.includes(page)) this.pages = [page, ...this.pages.slice(0, MAX_PAGES - 1)];
  }
}
