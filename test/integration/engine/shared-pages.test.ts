/** Threads that read, fetch, write and evict the same pages each get their own version, intact. */
import { fileURLToPath } from 'node:url';
import { Worker } from 'node:worker_threads';
import { describe, expect, it } from 'vitest';
import { SharedPages } from '../../../compute-node/engine/cache/shared-pages.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';

const threadUrl = new URL('../../support/shared-pages-thread.mjs', import.meta.url);
const dist = fileURLToPath(new URL('../../../dist', import.meta.url));
const RUN_MS = 1_500;
const SLOTS = 256;

interface Reported {
  readonly reads: number;
  readonly hits: number;
  readonly wrong: readonly string[];
}

describe('pages that threads share', () => {
  it('are intact, and belong to the requested read point', async () => {
    const { buffers } = SharedPages.create(SLOTS * PAGE_SIZE_BYTES);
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
    for (const { reads, hits } of reported) {
      expect(hits).toBeGreaterThan(1_000);
      expect(hits).toBeLessThan(reads);
    }
  });
});
