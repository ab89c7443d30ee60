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
    throw new TidemarkError('IO_ERROR', `cannot write to ${parent}: ${(cause as Error).message}`, {
      cause,
      nextStep: 'Check that this user can write to that directory.',
    });
  }
}
