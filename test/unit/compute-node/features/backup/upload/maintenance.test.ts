/** A log merge that cannot read a piece tells another primary's merge from loss and from damage. */
import { expect, it } from 'vitest';
import { Archive } from '../../../../../../compute-node/features/backup/archive/archive.ts';
import { objectCodec } from '../../../../../../compute-node/features/backup/archive/codec.ts';
import { DataKeys } from '../../../../../../compute-node/features/backup/archive/data-keys.ts';
import { BackupInventory } from '../../../../../../compute-node/features/backup/upload/inventory.ts';
import { mergeLogs } from '../../../../../../compute-node/features/backup/upload/maintenance.ts';
import type { BackupTenure } from '../../../../../../compute-node/features/backup/upload/repair.ts';
import { DEFAULT_BACKUP_LIMITS } from '../../../../../../src/backup/limits.ts';
import { toLsn } from '../../../../../../src/log/lsn.ts';
import { firstLineage } from '../../../../../support/features/backup/first-lineage.ts';
import { MemoryObjectStore } from '../../../../../support/features/backup/memory-object-store.ts';

const stateAt = (lsn: number) => ({ lsn: toLsn(lsn), micros: lsn });

/** A primary that knows a base and two log pieces, which are due to be merged. */
async function scene() {
  const store = new MemoryObjectStore();
  const stored = new Archive(store, objectCodec(new DataKeys(store, null)));
  const messages: string[] = [];
  const { context, log } = {
    context: {
      archive: stored,
      limits: { ...DEFAULT_BACKUP_LIMITS, mergePieces: 2 },
      logger: { log: (_level: string, message: string) => messages.push(message) },
      clock: { now: () => ({ wallMicros: 0 }) },
      lineage: firstLineage(stored),
    },
    log: { name: 'main', volume: 'v', epoch: { number: 1 } },
  } as unknown as BackupTenure;
  const inventory = await BackupInventory.open(context, log);
  const { archive } = inventory;
  const putLog = (from: number, to: number, level: number) =>
    archive.putLog({ from: stateAt(from), to: stateAt(to), level }, Uint8Array.of(from, to));
  inventory.add(await archive.putCopy({ kind: 'base', from: stateAt(1), to: stateAt(1) }, 'copy', []));
  const logs = [await putLog(1, 2, 0), await putLog(2, 3, 0)] as const;
  for (const piece of logs) inventory.append(piece);
  const merge = () => mergeLogs({ context, log, inventory } as BackupTenure);
  return { store, messages, inventory, logs, putLog, merge };
}

it('adopts the piece that an earlier primary merged meanwhile', async () => {
  const { messages, inventory, logs, putLog, merge } = await scene();
  await putLog(1, 3, 1);
  await inventory.archive.deletePieces(logs);
  await merge();
  expect(inventory.newest).toEqual(stateAt(3));
  expect(inventory.label.damaged).toEqual([]);
  expect(messages).toEqual([]);
});

it('reports a piece that is gone without a replacement', async () => {
  const { messages, inventory, logs, merge } = await scene();
  await inventory.archive.deletePieces([logs[1]]);
  await merge();
  expect(inventory.newest).toEqual(stateAt(2));
  expect(messages).toEqual(['part of the backup is missing from the store']);
});

it('distrusts a piece that is listed but damaged', async () => {
  const { store, messages, inventory, logs, merge } = await scene();
  for (const key of store.objects.keys())
    if (key.endsWith(logs[1].name)) store.objects.set(key, Uint8Array.of(0));
  await merge();
  expect(inventory.newest).toEqual(stateAt(2));
  expect(inventory.label.damaged).toEqual([logs[1].name]);
  expect(messages).toEqual(['a piece of the backup cannot be read']);
});
