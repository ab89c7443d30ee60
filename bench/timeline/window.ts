/**
 * Compares the storage that the history window needs with the redo that was written, for one-row commits that
 * all stay in the window. The size is read from disk after coalescing.
 *
 * Storage nodes also keep the last few MiB of each volume's log, regardless of its window
 * (storage-node/core/pages/collect.ts). That amount is not counted against the window, but any further log
 * is.
 */
import { DEFAULT_CORE_LIMITS } from '../../storage-node/core/api/limits.ts';
import { atMost } from '../target.ts';
import type { Part } from './part.ts';
import { cloneOf, commitUpdates, connect, sleep } from './setting.ts';
import { mostGrown, storageUse } from './storage-use.ts';
import { extentSizes, volumeSpace } from './volume-space.ts';

const CLIENTS = 16;
const VOLUME = 'window';
/** This is the time allowed for coalescing, garbage collection and LevelDB's compaction. */
const SETTLE_MS = 15_000;
/** The limit includes one extra round, because a round's log is kept entirely or not at all. */
const LOG_END_BYTES = DEFAULT_CORE_LIMITS.cachedLogBytes + DEFAULT_CORE_LIMITS.roundBytes;

export const window: Part = {
  name: 'window',
  run: async (setting) => {
    const { context, own, sizes } = setting;
    const { volume, rows } = sizes[1]!;
    const commits = context.isQuick ? 5_000 : 100_000;
    await cloneOf(setting, volume, VOLUME);
    const clients = await Promise.all(Array.from({ length: CLIENTS }, () => connect(setting, VOLUME)));
    await sleep(SETTLE_MS);
    const [before, extentsBefore] = [storageUse(own), extentSizes(own)];
    context.say(`Writing ${commits} commits…`);
    await Promise.all(clients.map((client) => commitUpdates(client, rows, Math.ceil(commits / CLIENTS))));
    const { redoBytes, volume: id } = await setting.admin.volume(VOLUME);
    for (const client of clients) client.close();
    await sleep(SETTLE_MS);
    const after = storageUse(own);
    const { historyBytes, logBytes } = await volumeSpace(own, context.scratch, id, extentsBefore);
    const keptBytes = historyBytes + Math.max(0, logBytes - LOG_END_BYTES);
    return {
      tables: [
        {
          title: `Storage for the history window, ${commits} commits`,
          head: ['', 'MB'],
          rows: [
            ['redo written', megabytes(redoBytes)],
            ['page history and indexes', megabytes(historyBytes)],
            ['log tail', megabytes(logBytes)],
            ['growth of a storage node’s store', megabytes(mostGrown(before, after, 'storeBytes'))],
          ],
          note: 'The last row is for the storage node that grew most, and varies with LevelDB’s compaction.',
        },
      ],
      targets: [
        atMost(
          'storage for the history window, relative to the redo written in it',
          1.3,
          '×',
          keptBytes / redoBytes,
        ),
      ],
      results: { commits, redoBytes, historyBytes, logBytes, before, after },
    };
  },
};

function megabytes(bytes: number): string {
  return (bytes / 1e6).toFixed(1);
}
