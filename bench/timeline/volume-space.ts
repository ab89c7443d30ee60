/**
 * Measures one volume's disk space on a storage node, by copying its entries into a separate store and
 * measuring that store's files. The growth of the node's own store is accurate only at gigabyte scale: up to
 * 4 MiB of it is LevelDB's write-ahead log, and about 30 MiB is deleted data that awaits compaction.
 *
 * The entries are read from a copy of both parts of the store, made while the process is briefly stopped.
 * Extents hold no dead space of that kind, so the volume's share of them is what they have grown by.
 */
import { copyFileSync, linkSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { KvOp } from '../../src/env/env.ts';
import type { PgIndex, VolumeId } from '../../src/log/lsn.ts';
import { LevelStore } from '../../storage-node/adapters/level-store.ts';
import { after, parseKey, SegmentKeys } from '../../storage-node/core/api/keys.ts';
import type { OwnCluster } from '../suite.ts';
import { fileSizes, STORES } from './storage-use.ts';

const ENTRIES_PER_STEP = 256;

interface VolumeSpace {
  /** The size of the page history and all indexes. Extents count here, because pages point into them. */
  readonly historyBytes: number;
  /** The size of the remaining log. */
  readonly logBytes: number;
}

/** Returns the sizes of the extents' files on the node that `volumeSpace` measures. */
export function extentSizes(own: OwnCluster): ReadonlyMap<string, number> {
  return fileSizes(join(own.directory, 'nodes', own.nodes[0]!.nodeId, 'extents'));
}

/** The volume must have only one protection group, and be the only one written since `extentsBefore`. */
export async function volumeSpace(
  own: OwnCluster,
  scratch: string,
  volume: VolumeId,
  extentsBefore: ReadonlyMap<string, number>,
): Promise<VolumeSpace> {
  const { nodeId } = own.nodes[0]!;
  const directory = join(scratch, 'space');
  mkdirSync(directory, { recursive: true });
  const alone = await LevelStore.open(join(directory, 'alone'));
  try {
    let logBytes = 0;
    for (const store of STORES) {
      const copy = join(directory, store);
      mkdirSync(copy);
      copyStore(own.pid(nodeId), join(own.directory, 'nodes', nodeId, store), copy);
      const source = await LevelStore.open(copy);
      logBytes += await copyHistory(source, alone, new SegmentKeys(volume, 0 as PgIndex));
      await source.close();
    }
    await alone.flush();
    const extentBytes = [...extentSizes(own)].reduce(
      (sum, [path, bytes]) => sum + Math.max(0, bytes - (extentsBefore.get(path) ?? 0)),
      0,
    );
    return { historyBytes: (await alone.sizeBytes()) + extentBytes, logBytes };
  } finally {
    await alone.close();
    rmSync(directory, { recursive: true });
  }
}

/** Copies the store in the state that a crash would leave now. */
function copyStore(pid: number, from: string, to: string): void {
  process.kill(pid, 'SIGSTOP');
  try {
    while (!/^State:\s+T/m.test(readFileSync(`/proc/${pid}/status`, 'utf8')));
    for (const name of readdirSync(from)) {
      // Table files are immutable, so a hard link is enough.
      if (name.endsWith('.ldb')) linkSync(join(from, name), join(to, name));
      else if (name !== 'LOCK') copyFileSync(join(from, name), join(to, name));
    }
  } finally {
    process.kill(pid, 'SIGCONT');
  }
}

/** Copies everything except the log, and returns the log's size. */
async function copyHistory(from: LevelStore, to: LevelStore, keys: SegmentKeys): Promise<number> {
  let logBytes = 0;
  for (const whole of keys.all()) {
    let range = whole;
    for (;;) {
      const entries = await from.range({ ...range, limit: ENTRIES_PER_STEP });
      const last = entries[entries.length - 1];
      if (last === undefined) break;
      range = { ...range, gte: after(last.key) };
      if (parseKey(last.key)?.kind === 'chunk') {
        for (const { key, value } of entries) logBytes += key.length + value.length;
        continue;
      }
      const puts = entries.map(({ key, value }): KvOp => ({ type: 'put', key, value }));
      await to.batch(puts, { sync: false });
    }
  }
  return logBytes;
}
