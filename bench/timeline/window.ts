/**
 * What the storage nodes keep for the window: one-row commits over a volume whose window holds all of them,
 * beside the redo that they were. It is read from the disk, after what was written has come into page form.
 *
 * The end of the log stays beside the pages, a few MiB of each volume however much its window takes
 * (storage-node/core/pages/collect.ts): so much is not counted against the window. What is left of the log
 * beyond that is.
 */
import { DEFAULT_CORE_LIMITS } from '../../storage-node/core/api/limits.ts';
import { atMost, type Part } from './part.ts';
import { cloneOf, commitUpdates, connect, sleep } from './setting.ts';
import { mostGrown, storageUse } from './storage-use.ts';
import { volumeSpace } from './volume-space.ts';

const CLIENTS = 16;
const VOLUME = 'window';
/** Coalescing, collection and the store's own compaction follow behind. */
const SETTLE_MS = 15_000;
/** As a round is remembered as a whole, or not at all. */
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
    const before = storageUse(own);
    context.say(`${commits} commits…`);
    await Promise.all(clients.map((client) => commitUpdates(client, rows, Math.ceil(commits / CLIENTS))));
    const { redoBytes, volume: id } = await setting.admin.volume(VOLUME);
    for (const client of clients) client.close();
    await sleep(SETTLE_MS);
    const after = storageUse(own);
    const { historyBytes, logBytes } = await volumeSpace(own, context.scratch, id);
    const keptBytes = historyBytes + Math.max(0, logBytes - LOG_END_BYTES);
    return {
      tables: [
        {
          title: `Storage of the window, ${commits} commits`,
          head: ['', 'MB'],
          rows: [
            ['redo written', megabytes(redoBytes)],
            ['history of the pages, and indexes', megabytes(historyBytes)],
            ['end of the log', megabytes(logBytes)],
            ['store of a storage node grew by', megabytes(mostGrown(before, after, 'storeBytes'))],
          ],
          note: 'The last is of the storage node where it is most, and goes up and down with LevelDB’s compaction.',
        },
      ],
      targets: [atMost('storage of the window, to the redo written in it', 1.3, '×', keptBytes / redoBytes)],
      results: { commits, redoBytes, historyBytes, logBytes, before, after },
    };
  },
};

function megabytes(bytes: number): string {
  return (bytes / 1e6).toFixed(1);
}
