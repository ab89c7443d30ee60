/** Backups expire after their time, and never earlier because of a wrong clock. */
import { expect, it } from 'vitest';
import { Archive } from '../../../../../compute-node/features/backup/archive/archive.ts';
import { objectCodec } from '../../../../../compute-node/features/backup/archive/codec.ts';
import { DataKeys } from '../../../../../compute-node/features/backup/archive/data-keys.ts';
import { maintainDropped } from '../../../../../compute-node/features/backup/closed/dropped.ts';
import { RetentionClock } from '../../../../../compute-node/features/backup/retention-clock.ts';
import type { BackupContext } from '../../../../../compute-node/features/backup/upload/context.ts';
import type { BackupTenure } from '../../../../../compute-node/features/backup/upload/repair.ts';
import { deleteExpired } from '../../../../../compute-node/features/backup/upload/maintenance.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { DAY_MS, DEFAULT_BACKUP_LIMITS } from '../../../../../src/backup/limits.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { toLsn, type VolumeId } from '../../../../../src/log/lsn.ts';
import { firstLineage } from '../../../../support/features/backup/first-lineage.ts';
import { MemoryObjectStore } from '../../../../support/features/backup/memory-object-store.ts';

const START_MS = Date.UTC(2026, 0, 1);

/** A compute node and the backup of a dropped volume. Times are in days; backups are kept for 35. */
class Scene {
  readonly store = new MemoryObjectStore();
  readonly #archive = new Archive(this.store, objectCodec(new DataKeys(this.store, null)));
  day = 0;
  clockError = 0;
  #context = this.#boot();

  async drop(): Promise<void> {
    await this.#archive.at({ name: 'old', volume: 'v' as VolumeId, generation: 1 }).putLabel({
      ...{ epoch: 1, sequence: 1, clusterId: 'c', begunAtMicros: 0, checkedLsn: null, isFinished: true },
      ...{ droppedAtMicros: null, verified: null, damaged: [], foreignKeys: true, snapshots: [] },
    });
    await this.isKept();
  }

  /**
   * Adds today's base to a live volume, deletes what has expired, and returns the days of the remaining
   * bases.
   */
  async basesLeft(): Promise<readonly number[]> {
    const backup = this.#archive.at({ name: 'main', volume: 'm' as VolumeId, generation: 1 });
    const to = { lsn: toLsn(this.day), micros: (START_MS + this.day * DAY_MS) * 1_000 };
    await backup.putCopy({ kind: 'base', from: to, to }, 'copy', []);
    const inventory = { ...(await backup.survey()), delete: backup.deletePieces.bind(backup) };
    const term = { context: this.#context, inventory, log: { confirmReadable: async () => {} } };
    await deleteExpired(term as unknown as BackupTenure, { foreignKeys: true, snapshots: [] }, []);
    return (await backup.survey()).catalogue.bases.map((base) => base.to.lsn);
  }

  restart(): void {
    this.#context = this.#boot();
  }

  async isKept(): Promise<boolean> {
    await maintainDropped(this.#context, 'old');
    return (await this.#archive.names()).includes('old');
  }

  /** Returns the day on which the backup is deleted. */
  async runUntilExpired(restartsDaily = false): Promise<number> {
    for (; this.day < 200 && (await this.isKept()); this.day += 1) if (restartsDaily) this.restart();
    return this.day;
  }

  #boot(): BackupContext {
    const bootDay = this.day;
    const now = () => ({
      monotonicMs: (this.day - bootDay) * DAY_MS,
      wallMicros: (START_MS + (this.day + this.clockError) * DAY_MS) * 1_000,
    });
    const parts = {
      ...{ archive: this.#archive, limits: DEFAULT_BACKUP_LIMITS, logger: silentLogger },
      ...{ clock: { now, uptimeMs: () => 0 }, lineage: firstLineage(this.#archive) },
      directory: { lookup: async () => null },
    };
    return { ...parts, retention: new RetentionClock(parts) } as unknown as BackupContext;
  }
}

async function dropped(clockError = 0): Promise<Scene> {
  const scene = new Scene();
  scene.clockError = clockError;
  await scene.drop();
  return scene;
}

it.each([false, true])('expires on time with a correct clock (daily restarts: %s)', async (restarts) => {
  const scene = await dropped();
  expect(await scene.runUntilExpired(restarts)).toBe(37);
  expect(scene.store.objects.size).toBeLessThanOrEqual(2);
});

it.each([false, true])(
  'keeps it for 35 days under a clock that stays ahead (restarts: %s)',
  async (restarts) => {
    const scene = await dropped();
    scene.clockError = 400;
    scene.restart();
    expect(await scene.runUntilExpired(restarts)).toBe(35);
  },
);

it('gains nothing from a clock that jumps back and forth at every start', async () => {
  const scene = await dropped();
  for (let start = 0; start < 100; start += 1) {
    scene.clockError = start % 2 === 0 ? 400 : 0;
    scene.restart();
    expect(await scene.isKept()).toBe(true);
  }
});

it('keeps a backup whose drop was stamped by a clock that was behind', async () => {
  const scene = await dropped();
  const earlier = await scene.runUntilExpired();
  scene.clockError = -400;
  scene.restart();
  await scene.drop();
  scene.clockError = 0;
  scene.restart();
  expect((await scene.runUntilExpired()) - earlier).toBe(37);
});

it.each(['missing', 'damaged'])('counts from the start when the readings are %s', async (fault) => {
  const scene = await dropped();
  for (const key of [...scene.store.objects.keys()].filter((key) => key.startsWith('v1/clocks/'))) {
    if (fault === 'missing') scene.store.objects.delete(key);
    else scene.store.objects.set(key, Uint8Array.of(0));
  }
  scene.clockError = 400;
  scene.restart();
  expect(await scene.runUntilExpired(true)).toBe(37);
});

it('trims the history of a live volume by elapsed time, not by a clock that has jumped', async () => {
  const scene = new Scene();
  for (const day of [0, 20, 40]) {
    scene.day = day;
    await scene.basesLeft();
  }
  scene.day = 60;
  expect(await scene.basesLeft()).toEqual([20, 40, 60]);
  scene.day = 61;
  scene.clockError = 400;
  scene.restart();
  expect(await scene.basesLeft()).toEqual([20, 40, 60, 61]);
});

it('expires backups in a store that is full', async () => {
  const scene = await dropped();
  scene.store.put = () => Promise.reject(new TidemarkError('DISK_FULL', 'full'));
  expect(await scene.runUntilExpired()).toBe(37);
});
