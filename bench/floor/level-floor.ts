/**
 * The baseline for imports: the file's pages are written to six bare LevelDBs (one process per zone),
 * flushed, and read back. There is no network, Tidemark checksum or compute node, so no import can be faster.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { startChild } from '../children/child.ts';

const ZONES = ['az1', 'az2', 'az3'];

/** Resolves to the elapsed milliseconds. `directory` is created, and removed afterwards. */
export async function fillBareStores(file: string, directory: string): Promise<number> {
  const startedMs = performance.now();
  const children = await Promise.all(
    ZONES.map((zone) =>
      startChild('floor/level-stores', [file, join(directory, `${zone}-a`), join(directory, `${zone}-b`)]),
    ),
  );
  const tookMs = performance.now() - startedMs;
  await Promise.all(children.map((child) => child.stop()));
  await rm(directory, { recursive: true });
  return tookMs;
}
