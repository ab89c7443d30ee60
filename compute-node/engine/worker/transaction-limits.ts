/** Decides how large a transaction may become, and when its pages leave memory. */
import { hasMemoryFor, scaledToMemory } from '../../../src/adapters/process-memory.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { LEVELS } from '../../../src/level/levels.ts';
import type { EngineLimits } from '../api.ts';
import type { ScratchSpace } from '../scratch/scratch-space.ts';
import type { OverlayLimits } from './vfs/overlay.ts';

/** The default limit of a cluster whose level has no spans, where a transaction must fit in memory. */
const MAX_UNSPILLED_BYTES = 256 * MIB;
/** A transaction spills early if the process has no memory left for the copies that its commit makes. */
const COMMIT_COPIES = 3;
const CHECK_EVERY_BYTES = MIB;

/** `level` returns the cluster's current level. */
export function transactionLimits(
  { maxTransactionBytes, transactionMemoryBytes }: EngineLimits,
  space: ScratchSpace,
  level: () => number,
): OverlayLimits {
  const hasSpans = (): boolean => level() >= LEVELS.spans;
  return {
    maxPages: () => {
      const bytes =
        maxTransactionBytes ?? (hasSpans() ? Number.POSITIVE_INFINITY : scaledToMemory(MAX_UNSPILLED_BYTES));
      return Math.max(1, Math.floor(bytes / PAGE_SIZE_BYTES));
    },
    spillsTo: (pages) => {
      const bytes = pages * PAGE_SIZE_BYTES;
      const isShort = bytes % CHECK_EVERY_BYTES === 0 && !hasMemoryFor(COMMIT_COPIES * bytes);
      return (bytes >= transactionMemoryBytes || isShort) && hasSpans() ? space : null;
    },
  };
}
