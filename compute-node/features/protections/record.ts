/** Reads and changes the register with the cluster's protections. */
import { isDeepStrictEqual } from 'node:util';
import { isTidemarkError } from '../../../src/base/errors.ts';
import {
  decodeProtections,
  encodeProtections,
  type Protections,
  PROTECTIONS_KEY,
} from '../../../src/register/protections.ts';
import type { VolumeDirectory } from '../../cluster/io/directory.ts';

export async function readRecord({ registers, metadata }: VolumeDirectory): Promise<Protections> {
  return decodeProtections((await registers.read(PROTECTIONS_KEY, metadata)).value);
}

export async function replaceRecord(
  { registers, metadata }: VolumeDirectory,
  before: Protections,
  after: Protections,
): Promise<'recorded' | 'changed meanwhile' | 'failed'> {
  if (isDeepStrictEqual(before, after)) return 'recorded';
  try {
    const { content } = await registers.change(PROTECTIONS_KEY, metadata, (bytes) =>
      isDeepStrictEqual(decodeProtections(bytes), before) ? encodeProtections(after) : null,
    );
    return isDeepStrictEqual(decodeProtections(content.value), after) ? 'recorded' : 'changed meanwhile';
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    return 'failed';
  }
}

/** Returns the committed value. */
export async function changeRecord(
  { registers, metadata }: VolumeDirectory,
  change: (record: Protections) => Protections,
): Promise<Protections> {
  const { content } = await registers.change(PROTECTIONS_KEY, metadata, (bytes) => {
    const current = decodeProtections(bytes);
    const next = change(current);
    return isDeepStrictEqual(next, current) ? null : encodeProtections(next);
  });
  return decodeProtections(content.value);
}
