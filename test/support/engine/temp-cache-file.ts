/** A cache file without the main thread's side, for tests that run a page cache in one thread. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BUDGET, BUDGET_CELLS, FileIndex, MAX_PARTS } from '../../../compute-node/engine/cache/file-index.ts';

export interface TempCacheFile {
  readonly index: FileIndex;
  remove(): void;
}

/** Pages share the few slots, and only `diskSlots` of those can be used. */
export function tempCacheFile({
  slots = MAX_PARTS,
  diskSlots = MAX_PARTS,
  isEncrypted = false,
} = {}): TempCacheFile {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-test-cache-'));
  const budget = new Int32Array(new SharedArrayBuffer(BUDGET_CELLS * 4));
  budget[BUDGET.usedLimit] = diskSlots;
  budget[BUDGET.indexedLimit] = slots;
  const index = FileIndex.create(join(folder, 'pages'), slots, budget);
  writeFileSync(index.buffers.path, '');
  index.key.set(index.key.map((_, i) => i));
  index.set('isEncrypted', isEncrypted ? 1 : 0);
  index.set('isWritable', 1);
  return { index, remove: () => rmSync(folder, { recursive: true, force: true }) };
}
