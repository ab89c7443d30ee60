/** Opens a database file as an import would leave it in a volume. */
import { applyPatches, type Patches } from '../../../compute-node/features/import/patches.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { toPageNumber } from '../../../src/log/lsn.ts';
import { CoreHarness } from './core-harness.ts';
import { MemoryVolume } from './memory-volume.ts';
import { putStamp, type SqliteVersion } from '../../../compute-node/engine/database-file/sqlite-stamp.ts';

/** `checked` is the result of the import's check. */
export async function connectedToFile(
  file: Uint8Array,
  checked: { readonly pages: number; readonly patches: Patches; readonly sqlite: SqliteVersion },
  options: Parameters<typeof CoreHarness.create>[0] = {},
) {
  const bytes = new Uint8Array(checked.pages * PAGE_SIZE_BYTES);
  bytes.set(file.subarray(0, bytes.length));
  applyPatches(checked.patches, bytes, 0);
  putStamp(bytes, checked.sqlite);
  const volume = new MemoryVolume();
  const changes = Array.from({ length: checked.pages }, (_, i) => ({
    page: toPageNumber(i + 1),
    kind: 'image' as const,
    body: bytes.slice(i * PAGE_SIZE_BYTES, (i + 1) * PAGE_SIZE_BYTES),
  }));
  volume.submit({ changes });
  const h = await CoreHarness.create({ ...options, volume });
  return { h, a: h.connect(), b: h.connect() };
}
