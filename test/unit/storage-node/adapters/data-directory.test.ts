import { chmod, mkdir, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { isTidemarkError } from '../../../../src/base/errors.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import { openDataDirectory, raiseFormat } from '../../../../storage-node/adapters/data-directory.ts';

const NODE = 'az1-a' as NodeId;
const COPIES = ['tidemark.json', 'tidemark.copy.json'] as const;
const [FIRST, NEXT] = [11, 12];

describe('the data directory of a storage node', () => {
  let path = '';
  beforeEach(async () => {
    path = await mkdtemp(join(tmpdir(), 'tidemark-directory-'));
  });
  afterEach(() => rm(path, { recursive: true, force: true }));

  const text = (name: string): Promise<string> => readFile(join(path, name), 'utf8');
  const formats = async (): Promise<unknown[]> =>
    Promise.all(COPIES.map(async (name) => (JSON.parse(await text(name)) as { format: unknown }).format));

  /**
   * Returns how the previous release treats the directory. It uses the first copy with a valid checksum, and
   * opens only its own format. If no copy is valid, it advises the operator to empty the directory.
   */
  async function previousRelease(): Promise<'opens' | 'refuses' | 'calls it damaged'> {
    for (const name of COPIES) {
      try {
        const { format, nodeId, crc32: sum } = JSON.parse(await text(name)) as Record<string, unknown>;
        if (typeof format !== 'number' || typeof nodeId !== 'string') continue;
        if (sum === nodeCrc32(Buffer.from(`${format} ${nodeId}`)))
          return format === FIRST ? 'opens' : 'refuses';
      } catch {}
    }
    return 'calls it damaged';
  }

  it.skipIf(process.platform === 'win32')('is closed to other users, but not to a chosen group', async () => {
    for (const [before, after] of [
      [0o755, 0o700],
      [0o755, 0o700],
      [0o750, 0o750],
    ] as const) {
      await chmod(path, before);
      await openDataDirectory(path, NODE);
      expect((await stat(path)).mode & 0o777).toBe(after);
    }
  });

  it('is made in the format of the previous release, and opens again', async () => {
    expect((await openDataDirectory(path, NODE)).format).toBe(FIRST);
    expect((await openDataDirectory(path, NODE)).format).toBe(FIRST);
    expect([await formats(), await previousRelease()]).toEqual([[FIRST, FIRST], 'opens']);
  });

  it('is refused by older builds once its format is raised', async () => {
    await raiseFormat(await openDataDirectory(path, NODE), NEXT);
    expect([await formats(), await previousRelease()]).toEqual([[NEXT, NEXT], 'refuses']);
    await expect(openDataDirectory(path, NODE, { highest: FIRST })).rejects.toSatisfy(
      (error) =>
        isTidemarkError(error, 'WRONG_FORMAT') &&
        error.message.endsWith('has format 12; this build supports formats up to 11') &&
        error.nextStep !== undefined,
    );
    expect((await openDataDirectory(path, NODE, { highest: NEXT })).format).toBe(NEXT);
  });

  it('stays refused whichever copy is damaged', async () => {
    await raiseFormat(await openDataDirectory(path, NODE), NEXT);
    for (const name of COPIES) {
      await writeFile(join(path, name), '{"format":1,"nod');
      expect(await previousRelease(), name).toBe('refuses');
      expect((await openDataDirectory(path, NODE, { highest: NEXT })).format, name).toBe(NEXT);
      expect(await formats(), name).toEqual([NEXT, NEXT]);
    }
  });

  it('first completes an update that a power cut interrupted between the two copies', async () => {
    const directory = await openDataDirectory(path, NODE);
    // The second copy cannot be written.
    const obstacle = join(path, `${COPIES[1]}.new`);
    await mkdir(obstacle);
    await expect(raiseFormat(directory, NEXT)).rejects.toThrow();
    expect([await formats(), await previousRelease()]).toEqual([[NEXT, FIRST], 'refuses']);
    await rm(obstacle, { recursive: true });
    expect((await openDataDirectory(path, NODE, { highest: NEXT })).format).toBe(NEXT);
    expect(await formats()).toEqual([NEXT, NEXT]);
  });

  it('goes on in the old format when the only raised copy is lost: nothing of the new one was written', async () => {
    await raiseFormat(await openDataDirectory(path, NODE), NEXT);
    const old = JSON.stringify({
      format: FIRST,
      nodeId: NODE,
      crc32: nodeCrc32(Buffer.from(`${FIRST} ${NODE}`)),
    });
    await writeFile(join(path, COPIES[0]), 'gone');
    await writeFile(join(path, COPIES[1]), old);
    expect(await previousRelease()).toBe('opens');
    expect((await openDataDirectory(path, NODE, { highest: NEXT })).format).toBe(FIRST);
    expect(await formats()).toEqual([FIRST, FIRST]);
  });
});
