/** Keeps, in a volume's mode, what later operations must know about the setting of a limit. */
import { isTidemarkError } from '../../src/base/errors.ts';
import type { SizeAtLimit } from '../../src/register/settings.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import type { ComputeContext } from './context.ts';
import { readNameLineage, type VolumeLimits, type VolumeOrigin } from './origin.ts';

/** Makes a limit the name's own, so that resets keep it. A value that differs from the inherited one shows that by itself. */
export async function noteOwnLimit(
  context: ComputeContext,
  { volume }: NamedVolume,
  limit: keyof VolumeLimits,
  value: number | null,
): Promise<void> {
  const { original, origin } = await readNameLineage(context, volume);
  if (origin.inherited?.[limit] !== value) return;
  await context.directory.settings.annotate(original, (features) => {
    const stored = features.origin as VolumeOrigin | undefined;
    return { origin: { ...stored, inherited: { ...stored?.inherited, [limit]: undefined } } };
  });
}

/** Records the size of a database that is about to get a lower limit, which bounds its deletions (size-limit.ts). */
export async function noteSizeAtLimit(
  { directory, readSize, logger }: ComputeContext,
  named: NamedVolume,
  maxBytes: number | null,
): Promise<void> {
  if (maxBytes === null || readSize === undefined) return;
  const stored = await directory.settings.read(named.volume);
  // A job that sets the same limit every day must not raise the bound.
  if (stored.maxBytes === maxBytes) return;
  const sizeBytes = await readSize(named).catch((error: unknown) => {
    if (!isTidemarkError(error)) throw error;
    logger.log('warn', 'could not read the size of a volume, so deletions may get less room', {
      name: named.name,
      error,
    });
    return 0;
  });
  const sizeAtLimit: SizeAtLimit | undefined = sizeBytes > maxBytes ? { maxBytes, sizeBytes } : undefined;
  if (sizeAtLimit !== stored.mode?.features.sizeAtLimit)
    await directory.settings.annotate(named.volume, () => ({ sizeAtLimit }));
}
