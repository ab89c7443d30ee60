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

it('uses names and settings with a compute node of release 0.5.0', async () => {
  const all = listOf('main', 't-1', 't-1-green', 't-old', 't-replay-0123abcd', 't-rehearsal-0123abcd');
  vi.spyOn(AdminClient.prototype, 'call').mockImplementation(
    async (route, request) =>
      (route === 'GET /-/volumes'
        ? all
        : request?.names?.[0] === 't-1-green'
          ? { deployment: 'draft' }
          : {}) as never,
  );
  expect(await selectVolumes({} as Target, ['t-*'])).toEqual(['t-1', 't-old']);
});
