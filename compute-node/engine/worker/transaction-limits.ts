/** Decides how large a transaction may become, and when its pages leave memory. */
import { MIB, PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { LEVELS } from '../../../src/level/levels.ts';
import type { EngineLimits } from '../api.ts';
import type { ScratchSpace } from '../scratch/scratch-space.ts';
import type { OverlayLimits } from './vfs/overlay.ts';

/** The default limit of a cluster whose level has no spans, where a transaction must fit in memory. */
const MAX_UNSPILLED_BYTES = 256 * MIB;

/** `level` returns the cluster's current level. */
export function transactionLimits(
  { maxTransactionBytes, transactionMemoryBytes }: EngineLimits,
  space: ScratchSpace,
  level: () => number,
): OverlayLimits {
  const hasSpans = (): boolean => level() >= LEVELS.spans;
  return {
    maxPages: () => {
      const bytes = maxTransactionBytes ?? (hasSpans() ? Number.POSITIVE_INFINITY : MAX_UNSPILLED_BYTES);
      return Math.max(1, Math.floor(bytes / PAGE_SIZE_BYTES));
    },
    spillsTo: (pages) => (pages * PAGE_SIZE_BYTES >= transactionMemoryBytes && hasSpans() ? space : null),
  };
}
