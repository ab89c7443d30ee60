/** Threads that read, fetch, write and evict the same pages each get their own version, intact. */
import { fileURLToPath } from 'node:url';
import { Worker } from 'node:worker_threads';
import { describe, expect, it, onTestFinished } from 'vitest';
import { SharedPages } from '../../../compute-node/engine/cache/shared-pages.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { tempCacheFile } from '../../support/engine/temp-cache-file.ts';

const threadUrl = new URL('../../support/engine/shared-pages-thread.mjs', import.meta.url);
const dist = fileURLToPath(new URL('../../../dist', import.meta.url));
const RUN_MS = Number(process.env.TIDEMARK_STRESS_MS ?? 1_500);

interface Reported {
  readonly reads: number;
  readonly hits: number;
  readonly fileHits: number;
  readonly wrong: readonly string[];
}

describe('pages that threads share', () => {
  it.each([
    ['in memory', 256, null],
    ['with a file whose slots they share', 128, 192],
  ])('are intact, and belong to the requested read point: %s', async (_where, slots, fileSlots) => {
    const file = fileSlots === null ? null : tempCacheFile({ slots: fileSlots, diskSlots: fileSlots });
    onTestFinished(() => file?.remove());
    const { buffers } = SharedPages.create(slots * PAGE_SIZE_BYTES, file?.index.buffers);
    const vdl = new SharedArrayBuffer(4);
    const reported = await Promise.all(
      (['writer', 'reader', 'reader', 'reader'] as const).map(
        (role, seed) =>
          new Promise<Reported>((resolve, reject) => {
            const workerData = { dist, buffers, vdl, role, seed, runMs: RUN_MS };
            const worker = new Worker(threadUrl, { workerData });
            worker.on('message', resolve);
            worker.on('error', reject);
          }),
      ),
    );
    expect(reported.flatMap(({ wrong }) => wrong)).toEqual([]);
    expect(file?.index.get('errors') ?? 0).toBe(0);
    for (const { reads, hits, fileHits } of reported) {
      expect(fileHits > 0).toBe(file !== null);
      expect(hits).toBeGreaterThan(1_000);
      expect(hits).toBeLessThan(reads);
    }
  });
});
