/** Decides a preview's maximum size and history window: an inherited limit follows the source, and one that was set stays. */
import { formatBytes } from '../../../src/base/format-bytes.ts';
import type { VolumeLimits, VolumeOrigin } from '../../timelines/origin.ts';
import type { PreviewPlan } from './reset-plan.ts';

interface PreviewLimits extends VolumeLimits, Pick<VolumeOrigin, 'inherited'> {
  readonly warnings: readonly string[];
}

/** `offered` has the limits that the new volume would have without a predecessor, and `requested` is the request's size. */
export function limitsOfPreview(
  { limits: before, origin, expiryBefore, isOwnBackup }: PreviewPlan,
  offered: VolumeLimits,
  requested: number | null | undefined,
): PreviewLimits {
  const isInherited = (limit: keyof VolumeLimits): boolean =>
    before === undefined || origin.inherited?.[limit] === before[limit];
  const pick = (follows: boolean): VolumeLimits => (follows ? offered : (before ?? offered));
  // A preview that expires always has the room that its source has.
  const needsRoom = expiryBefore !== undefined && offered.maxBytes !== null;
  const followsSize = needsRoom || (isInherited('maxBytes') && !isOwnBackup);
  const maxBytes = requested === undefined ? pick(followsSize).maxBytes : requested;
  const { windowMs } = pick(isInherited('windowMs') && !isOwnBackup);
  const inherited = {
    ...(isInherited('maxBytes') && requested === undefined && { maxBytes }),
    ...(isInherited('windowMs') && { windowMs }),
  };
  const isSmaller = requested === undefined && maxBytes !== null && maxBytes < (offered.maxBytes ?? 0);
  return { maxBytes, windowMs, inherited, warnings: isSmaller ? [keptSmallerSize(maxBytes)] : [] };
}

function keptSmallerSize(maxBytes: number): string {
  return `the volume keeps its maximum size of ${formatBytes(maxBytes)}, which is below its source's; \`tidemark volumes set --max-size\` changes it`;
}
