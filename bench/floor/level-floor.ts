/**
 * What six copies of a file cost at the least: its pages go into six bare LevelDBs, a process for each zone, are
 * flushed and read back. No network, no checksum of ours, no compute node. An import cannot be faster.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { startChild } from '../children/child.ts';

const ZONES = ['az1', 'az2', 'az3'];

/** Resolves to the time that it took. `directory` is made, and removed. */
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
