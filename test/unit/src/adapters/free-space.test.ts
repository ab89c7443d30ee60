import { expect, it } from 'vitest';
import { freeSpaceOf } from '../../../../src/adapters/free-space.ts';
import { GIB, KIB, MIB } from '../../../../src/base/limits.ts';

const HEAD = 'Filesystem     1024-blocks      Used Available Capacity Mounted on\n';
/** The file system has 64 GiB in units of 4 KiB, with 16 GiB free. Its preferred read size is 1 MiB. */
const VIRTIOFS = { bsize: MIB, blocks: 16_777_216, bavail: 4_194_304 };
const requested = (df: () => Promise<string>, counts: object = VIRTIOFS) =>
  freeSpaceOf('/data', { statfs: async () => ({ ...VIRTIOFS, ...counts }), df })();

it('counts in the unit that the system counts in', async () => {
  const space = { freeBytes: 16 * GIB, totalBytes: 64 * GIB };
  expect(await requested(() => Promise.reject(new Error('not asked')), { frsize: 4 * KIB })).toEqual(space);
  const line = '/run/host virtiofs/a b  67108863  50331648  16777216      75% /data\n';
  expect(await requested(async () => HEAD + line)).toEqual(space);
});

it('is conservative when the unit is unknown, and trusts a file system that reports nothing', async () => {
  expect((await requested(() => Promise.reject(new Error('no df here')))).freeBytes).toBe(16 * GIB);
  expect((await requested(async () => '', { blocks: 0, bavail: 0 })).freeBytes).toBe(
    Number.POSITIVE_INFINITY,
  );
});

it('agrees with this machine', async () => {
  const { freeBytes, totalBytes } = await freeSpaceOf(import.meta.dirname)();
  expect(freeBytes).toBeGreaterThan(0);
  expect(totalBytes).toBeGreaterThanOrEqual(freeBytes);
});
