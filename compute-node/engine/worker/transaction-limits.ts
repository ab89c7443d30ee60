/** Decides how large a transaction may become, and when its pages leave memory. */
import { hasMemoryFor } from '../../../src/adapters/process-memory.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import type { EngineLimits } from '../api.ts';
import type { ScratchSpace } from '../scratch/scratch-space.ts';
import type { OverlayLimits } from './vfs/overlay.ts';

/** A transaction spills early if the process has no memory left for the copies that its commit makes. */
const COMMIT_COPIES = 3;
const CHECK_EVERY_BYTES = MIB;

export function transactionLimits(
  { maxTransactionBytes, transactionMemoryBytes }: EngineLimits,
  space: ScratchSpace,
): OverlayLimits {
  const maxPages = Math.max(
    1,
    Math.floor((maxTransactionBytes ?? Number.POSITIVE_INFINITY) / PAGE_SIZE_BYTES),
  );
  return {
    maxPages: () => maxPages,
    spillsTo: (pages) => {
      const bytes = pages * PAGE_SIZE_BYTES;
      const isShort = bytes % CHECK_EVERY_BYTES === 0 && !hasMemoryFor(COMMIT_COPIES * bytes);
      return bytes >= transactionMemoryBytes || isShort ? space : null;
    },
  };
}
