import { expect, it } from 'vitest';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { KIB } from '../../../../src/base/limits.ts';
import { LEVELS } from '../../../../src/level/levels.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import { assembleNode } from '../../../../storage-node/driver/assemble.ts';
import { emptyImage, MemoryJournalDisk } from '../../../support/storage/memory-journal-disk.ts';
import { MemoryKv } from '../../../support/storage/memory-kv.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { absentClient } from '../../../support/storage/absent-client.ts';
import { MemoryExtentDisk } from '../../../support/storage/memory-extent-disk.ts';

it('writes parts of the hard state only once the node has reached their level', async () => {
  const journalDisk = new MemoryJournalDisk(emptyImage(64 * KIB), true);
  const done = async () => undefined;
  const self = { nodeId: 'az1-a' as NodeId, az: 'az1', peers: [], leaseTermMs: 500, buildVersion: 'test' };
  const sizes = { diskBytes: 0, memoryBytes: 0, journalWrites: { count: 0, micros: 0 } };
  const { journal, driver } = await assembleNode({
    extentDisk: new MemoryExtentDisk(),
    random: new SeededRandom(1),
    node: { ...self, crc32: nodeCrc32, level: LEVELS.manyVolumes - 1 },
    store: Object.assign(new MemoryKv(), { flush: done, flushLog: done, reclaim: done }),
    journalDisk,
    gauges: { ...sizes, disk: null, freeSpace: 'enough', noteWritten: () => undefined },
    connect: ({ nodeId }) => absentClient(nodeId),
    crc32: nodeCrc32,
    clock: nodeClock,
    timers: nodeTimers,
    logger: silentLogger,
    onFatal: (error) => expect.unreachable(error.message),
  });
  const filesAfterCheckpoint = async () => {
    const largerThanRing = { kind: 'guard', key: 'large', value: new Uint8Array(65 * KIB) } as const;
    await new Promise<void>((resolve) => journal.append([largerThanRing], resolve));
    return [...journalDisk.image().guards.keys()];
  };
  expect(await filesAfterCheckpoint()).toEqual(['guard-a', 'guard-b']);
  driver.onLevel(LEVELS.manyVolumes);
  expect(await filesAfterCheckpoint()).toEqual(['guard-a', 'guard-b', 'guard-a.1', 'guard-b.1']);
  await journal.close();
});
