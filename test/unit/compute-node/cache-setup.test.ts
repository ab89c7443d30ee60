/** A kept cache file counts only for a state that the volume really had, and none outlives its volume. */
import { existsSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { historyOf, openDiskCache } from '../../../compute-node/cache-setup.ts';
import type { HistoryContext } from '../../../compute-node/timelines/changed-pages/pages-between.ts';
import { CacheDirectory } from '../../../compute-node/engine/cache/cache-directory.ts';
import type { ReplicaStart } from '../../../compute-node/log/replica/io/replica-log.ts';
import { silentLogger } from '../../../src/adapters/logger.ts';
import { MIB } from '../../../src/base/limits.ts';
import { NO_EPOCH } from '../../../src/log/epoch.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';

describe('the history of a cache file', () => {
  const runBy = (writerId: string) => ({
    id: 1,
    epoch: { number: 2, writerId },
    firstLsn: 1,
    lastLsn: null,
    parent: null,
    openedAtMicros: 1_000,
  });

  function historyAt(vdl: number, ...runs: object[]) {
    const state = { manifest: { volume: 'v', runs }, vdl, requiredScls: [] } as unknown as ReplicaStart;
    return historyOf({} as HistoryContext, 'v' as VolumeId, () => state);
  }

  it('is not that of restored disks which have opened a run with the same id, LSNs and time', async () => {
    const kept = historyAt(40, runBy('a')).state()!;
    expect(await historyAt(40, runBy('a')).changedSince(kept)).toEqual(new Set());
    expect(await historyAt(40, runBy('b')).changedSince(kept)).toBeNull();
  });

  it('is still recognized when the last write lies in a sealed run, which has no epoch', async () => {
    const sealed = { ...runBy(''), epoch: NO_EPOCH, lastLsn: 40 };
    const reopenedBy = (writerId: string) =>
      historyAt(100, sealed, {
        ...runBy(writerId),
        id: 2,
        firstLsn: 101,
        parent: { volume: 'v', run: 1, lsn: 40 },
      });
    const kept = reopenedBy('a').state()!;
    expect(await reopenedBy('a').changedSince(kept)).toEqual(new Set());
    expect(await reopenedBy('b').changedSince(kept)).toBeNull();
  });

  it('vouches for no page if the changes cannot be listed', async () => {
    expect(await historyAt(50, runBy('a')).changedSince(historyAt(40, runBy('a')).state()!)).toBeNull();
  });
});

describe('the files that other processes have left', () => {
  const KEPT = ['.pages', '.index'];
  let directory: string;
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'tidemark-test-cache-'));
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  /** Writes files under the id of a live process. */
  async function leave(cluster: string, owner: string, volume: string, suffixes: string[], ageMs = 0) {
    const folder = new CacheDirectory(directory, cluster, owner);
    await folder.prepare();
    const name = folder.newName(volume as VolumeId).replace(`${process.pid}-`, `${process.ppid}-`);
    const touched = new Date(Date.now() - ageMs);
    return suffixes.map((suffix) => {
      writeFileSync(name + suffix, 'rows');
      utimesSync(name + suffix, touched, touched);
      return name + suffix;
    });
  }

  function start(diskBytes: number) {
    const context = { directory: { cluster: { clusterId: 'ours' } } } as HistoryContext;
    return openDiskCache(
      { directory, diskBytes },
      { computeId: 'self', memoryBytes: MIB, logger: silentLogger },
      context,
    );
  }

  it('go when their node starts with cache files turned off', async () => {
    const paths = await leave('ours', 'self', 'v', KEPT);
    expect((await start(0)).files).toBeNull();
    expect(paths.filter(existsSync)).toEqual([]);
  });

  it.each([MIB, 0])(
    'go after a drop or a crash, whichever node wrote them (budget %i)',
    async (diskBytes) => {
      const cache = await start(diskBytes);
      const [useless, needed]: [string[], string[]] = [[], []];
      for (const owner of ['self', 'other']) {
        useless.push(
          ...(await leave('ours', owner, 'dropped', KEPT)),
          ...(await leave('ours', owner, 'v', ['.pages'], 600_000)),
          ...(await leave('ours', owner, 'v', ['.pages'], -600_000)),
        );
        needed.push(
          ...(await leave('ours', owner, 'v', KEPT, 600_000)),
          ...(await leave('ours', owner, 'v', ['.pages'])),
          ...(await leave('theirs', owner, 'dropped', KEPT, 600_000)),
        );
      }
      await cache.forget((volume) => volume !== 'v');
      await cache.files?.close();
      expect([...useless, ...needed].filter(existsSync)).toEqual(needed);
    },
  );
});
