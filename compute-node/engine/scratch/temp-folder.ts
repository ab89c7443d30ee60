/** Creates folders for the temporary files that other threads open by name, as those of imports and restores. */
import { mkdir, mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TidemarkError } from '../../../src/base/errors.ts';

/** Returns the path of a new folder, which the caller removes. Rejects with IO_ERROR. */
export async function makeTempFolder(prefix: string, parent: string = tmpdir()): Promise<string> {
  try {
    await mkdir(parent, { recursive: true });
    return await mkdtemp(join(parent, prefix));
  } catch (cause) {
    throw cannotWriteTo(parent, cause as Error);
  }
}

export function cannotWriteTo(directory: string, cause: Error): TidemarkError {
  return new TidemarkError('IO_ERROR', `cannot write to ${directory}: ${cause.message}`, {
    cause,
    nextStep: 'Check that the directory exists and that this user can write to it.',
  });
}
