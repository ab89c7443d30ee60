/**
 * Fuzzes journal recovery with arbitrarily damaged files. It must find what is intact, report what is
 * damaged, and never crash.
 */
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import {
  encodeOps,
  entrySectors,
  putHeader,
  putPayload,
} from '../../../storage-node/adapters/journal-entry.ts';
import { encodeHardState } from '../../../storage-node/adapters/hard-state.ts';
import { type HardStateCopy, SECTOR_BYTES } from '../../../storage-node/adapters/journal-disk.ts';
import { recoverJournal } from '../../../storage-node/adapters/journal-recovery.ts';
import { emptyImage, MemoryJournalDisk } from '../../support/storage/memory-journal-disk.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import { mutateBytes } from '../mutate.ts';
import { durableOps } from '../samples.ts';
import type { Target } from '../target.ts';

const RING_SECTORS = 12;

export const journal: Target = {
  name: 'journal',
  weight: 4,
  concurrency: 1,
  open: async () => ({
    input: async (random) => {
      const disk = new MemoryJournalDisk(damagedImage(random));
      try {
        const { recovery } = await recoverJournal(
          { disk, crc32: nodeCrc32, encryptor: null },
          random.below(20),
        );
        for (const finding of recovery.findings)
          if (typeof finding !== 'string') throw new Error('no finding');
      } catch (error) {
        if (!isTidemarkError(error)) throw error;
      }
    },
    check: () => {},
    close: async () => {},
  }),
};

function damagedImage(random: SeededRandom) {
  const image = emptyImage(RING_SECTORS * SECTOR_BYTES);
  let sector = 0;
  let previousChecksum = 0;
  for (let sequence = 1 + random.below(5); sector < RING_SECTORS - 1; sequence += 1) {
    const payload = encodeOps(durableOps(random));
    const sectors = entrySectors(payload.length);
    const target = image.ring.subarray(sector * SECTOR_BYTES, (sector + sectors) * SECTOR_BYTES);
    const offset = sector * SECTOR_BYTES;
    const payloadBytes = payload.length;
    putPayload(payload, target);
    const header = {
      sequence,
      offset,
      knownSynced: sequence - 1,
      storeFlushed: 0,
      payloadBytes,
      previousChecksum,
    };
    previousChecksum = putHeader(header, target, nodeCrc32);
    sector += sectors;
    if (random.chance(0.2)) break;
  }
  const guards = new Map<HardStateCopy, Uint8Array>();
  for (const copy of ['guard-a', 'guard-b'] as const) {
    if (random.chance(0.2)) continue;
    const guard = {
      generation: 1 + random.below(2),
      through: random.below(4),
      storeFlushed: random.below(4),
      values: new Map([['a', Uint8Array.of(1)]]),
    };
    const bytes = encodeHardState(guard, nodeCrc32);
    guards.set(copy, random.chance(0.4) ? mutateBytes(random, bytes) : bytes);
  }
  if (random.chance(0.7)) damageSectors(random, image.ring);
  return { ring: image.ring, guards };
}

/** Mutates bytes within sectors, because disk damage does not shift the data after it. */
function damageSectors(random: SeededRandom, ring: Uint8Array): void {
  for (let count = 1 + random.below(3); count > 0; count -= 1) {
    const from = random.below(RING_SECTORS) * SECTOR_BYTES;
    const length = random.chance(0.7) ? 64 : SECTOR_BYTES;
    const piece = mutateBytes(random, ring.subarray(from, from + length));
    ring.set(piece.subarray(0, length), from);
  }
}
