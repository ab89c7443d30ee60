import { afterEach, expect, it, vi } from 'vitest';
import { selectVolumes } from '../../../../client/remote/select-volumes.ts';
import { AdminClient } from '../../../../client/remote/admin.ts';
import type { Target } from '../../../../client/remote/target.ts';

afterEach(() => vi.restoreAllMocks());

const listOf = (...names: string[]) => ({ volumes: names.map((name) => ({ name })) });

it('follows the pages, and trusts the purposes of the compute node', async () => {
  vi.spyOn(AdminClient.prototype, 'call').mockImplementation(
    async (_, request) =>
      (request?.query?.after === 't-10'
        ? { ...listOf('t-9', 't-replay-0123abcd'), next: null }
        : { ...listOf('t-10'), next: 't-10' }) as never,
  );
  expect(await selectVolumes({} as Target, ['t-*'])).toEqual(['t-9', 't-10', 't-replay-0123abcd']);
});
