/** A child process of level-floor.ts. `level-stores.js FILE DIRECTORY…` sends a message when it is done. */
import { createReadStream } from 'node:fs';
import { KIB, PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import type { KvOp } from '../../src/env/env.ts';
import { LevelStore } from '../../storage-node/adapters/level-store.ts';
import { keepHeapSmall } from '../../storage-node/memory.ts';

const PAGES_PER_QUERY = 256;

function keyOf(page: number): Uint8Array {
  const key = Buffer.allocUnsafe(4);
  key.writeUInt32BE(page);
  return key;
}

async function fill(file: string, directory: string): Promise<void> {
  const store = await LevelStore.open(directory);
  let pages = 0;
  for await (const bytes of createReadStream(file, { highWaterMark: 512 * KIB }) as AsyncIterable<Buffer>) {
    const ops: KvOp[] = [];
    for (let at = 0; at < bytes.length; at += PAGE_SIZE_BYTES)
      ops.push({ type: 'put', key: keyOf(pages++), value: bytes.subarray(at, at + PAGE_SIZE_BYTES) });
    await store.batch(ops, { sync: false });
  }
  await store.flush();
  for (let page = 0; page < pages; page += PAGES_PER_QUERY)
    await store.range({ gte: keyOf(page), lt: keyOf(page + PAGES_PER_QUERY) });
  await store.close();
}

keepHeapSmall();
process.on('disconnect', () => process.exit());
const [file, ...directories] = process.argv.slice(2) as [string, ...string[]];
await Promise.all(directories.map((directory) => fill(file, directory)));
process.send?.({});
