/** Keeps an application from taking a copy that Tidemark has made of one customer's data for another customer's volume. */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { Purpose } from '../../src/register/purpose.ts';

interface Named {
  readonly node: { purpose(name: string): Promise<Purpose | null> };
  readonly name: string;
}

/** Rejects with VOLUME_NOT_FOUND if the name belongs to such a copy. */
export async function hideOwnVolume({ node, name }: Named): Promise<void> {
  if (((await node.purpose(name)) ?? 'user') === 'user') return;
  throw new TidemarkError('VOLUME_NOT_FOUND', `there is no database '${name}'`, {
    nextStep: 'Tidemark uses the name for a copy of another volume, which only the admin API manages.',
  });
}

/** Applications treat VOLUME_EXISTS as success, so a creation that meets such a copy fails with BAD_NAME instead. */
export async function createUnlessOwn<T>({ node, name }: Named, create: () => Promise<T>): Promise<T> {
  try {
    return await create();
  } catch (error) {
    if (!isTidemarkError(error, 'VOLUME_EXISTS') || ((await node.purpose(name)) ?? 'user') === 'user')
      throw error;
    throw new TidemarkError('BAD_NAME', `Tidemark uses the name '${name}' for a copy of another volume`, {
      nextStep: 'Choose another name, or retry when that copy is gone.',
    });
  }
}
