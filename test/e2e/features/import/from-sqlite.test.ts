/** Follows docs/guides/from-sqlite.md. */
import { expect, it } from 'vitest';
import type { BackupStatus } from '../../../../compute-node/features/backup/status.ts';
import { followGuide } from '../../../support/processes/guide.ts';
import { until } from '../../../support/until.ts';

/** Waits over HTTP for the state in which the guide's reader stops repeating `backup status`. */
async function untilBackedUp(url: string): Promise<void> {
  const request = async (method: string, path: string) => (await fetch(url + path, { method })).json();
  await expect.poll(() => request('POST', '/-/volumes/shop/backup')).toMatchObject({ isCurrent: true });
  await until(async () => {
    const { volumes } = (await request('GET', '/-/backup')) as BackupStatus;
    const shop = volumes.find(({ name }) => name === 'shop');
    const isRestorable =
      shop?.lagMs === 0 && shop.copying === null && shop.backup?.restorable[0] !== undefined;
    return isRestorable && volumes.every(({ error }) => error === null);
  });
}

it('works from the import to the restore', { timeout: 900_000 }, () =>
  followGuide('docs/guides/from-sqlite.md', async (command, url) => {
    if (command.endsWith('backup status')) await untilBackedUp(url);
  }),
);
