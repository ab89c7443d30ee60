/**
 * Measures each storage node's resident memory, as the kernel counts it, and the size of its stores and extents.
 */
import { lstatSync, readdirSync, readFileSync, type Stats } from 'node:fs';
import { join } from 'node:path';
import type { OwnCluster } from '../suite.ts';

interface NodeUse {
  readonly nodeId: string;
  readonly residentBytes: number;
  /** The size excludes the journal, whose size is fixed. */
  readonly storeBytes: number;
}

/** The stores for pages and for the log. A new cluster separates them soon after its first start. */
export const STORES = ['store', 'log-store'] as const;
const DATA_FOLDERS = [...STORES, ...STORES.map((store) => `${store}.values`), 'extents'];
const STAT_BLOCK_BYTES = 512;

export function storageUse(own: OwnCluster): readonly NodeUse[] {
  return own.nodes.map(({ nodeId }) => ({
    nodeId,
    residentBytes: residentBytes(own.pid(nodeId)),
    storeBytes: DATA_FOLDERS.flatMap((folder) => [
      ...fileSizes(join(own.directory, 'nodes', nodeId, folder)).values(),
    ]).reduce((sum, bytes) => sum + bytes, 0),
  }));
}

/** Returns the largest growth of `field` on any node. */
export function mostGrown(
  before: readonly NodeUse[],
  after: readonly NodeUse[],
  field: 'residentBytes' | 'storeBytes',
): number {
  return Math.max(...after.map((use, node) => use[field] - before[node]![field]));
}

function residentBytes(pid: number): number {
  const line = /^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'));
  return Number(line?.[1]) * 1_024;
}

/** Returns the sizes of the files in a folder and below it, by their paths. */
export function fileSizes(folder: string): ReadonlyMap<string, number> {
  return new Map([...walk(folder)].flatMap(([path, stats]) => (stats.isFile() ? [[path, stats.size]] : [])));
}

/** Returns the disk space of a folder in whole blocks, without the entries named `except`. */
export function blocksBytes(folder: string, except: string): number {
  return [...walk(folder, except)].reduce((sum, [, { blocks }]) => sum + blocks * STAT_BLOCK_BYTES, 0);
}

/** Files and folders may be deleted during the walk. */
function* walk(path: string, except?: string): Generator<readonly [string, Stats]> {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return;
  yield [path, stats];
  if (!stats.isDirectory()) return;
  for (const name of namesIn(path)) if (name !== except) yield* walk(join(path, name), except);
}

function namesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}
