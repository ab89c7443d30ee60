/** Runs the garbage collection of value files without timers. */
import type { Conditions, Load } from '../../../storage-node/adapters/file-collector.ts';
import type { StoreFiles } from '../../../storage-node/store-files.ts';

/** Runs two passes, because a file is rewritten only once a pass has seen it. */
export async function collectFiles(
  files: StoreFiles,
  load: Load,
  over: Partial<Conditions> = {},
): Promise<void> {
  const conditions = { load: () => load, spareBytes: () => 1e9, pause: async () => undefined, ...over };
  for (const { collector } of [...files.separated, ...files.separated]) {
    await collector.deleteDead(conditions);
    await collector.rewrite(conditions);
  }
}
