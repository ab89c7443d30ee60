import { expect, it } from 'vitest';
import { Differences } from '../../../../../compute-node/features/diff/differences.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';

// If the second name threw at once, the first lookup's rejection would be unhandled and end the process.
it('rejects a malformed name instead of throwing', async () => {
  const timelines = {
    resolve: () => Promise.reject(new TidemarkError('VOLUME_NOT_FOUND', 'no such volume')),
  };
  const differences = Reflect.construct(Differences, [timelines, timelines]) as Differences;
  await expect(differences.resolve('main@not a time')).rejects.toMatchObject({ code: 'BAD_REQUEST' });
});
