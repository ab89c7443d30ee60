/**
 * Measures each storage node's resident memory, as the kernel counts it, and the size of its store's files.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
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

export function storageUse(own: OwnCluster): readonly NodeUse[] {
  return own.nodes.map(({ nodeId }) => ({
    nodeId,
    residentBytes: residentBytes(own.pid(nodeId)),
    storeBytes: STORES.reduce(
      (sum, store) => sum + partBytes(join(own.directory, 'nodes', nodeId, store)),
      0,
    ),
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

/** Returns the size of one of the STORES, with its value files. */
function partBytes(path: string): number {
  return folderBytes(path) + folderBytes(`${path}.values`);
}

function folderBytes(folder: string): number {
  let bytes = 0;
  if (!existsSync(folder)) return 0;
  for (const name of readdirSync(folder)) {
    // A file may be deleted while the folder is being read.
    bytes += statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0;
  }
  return bytes;
}
