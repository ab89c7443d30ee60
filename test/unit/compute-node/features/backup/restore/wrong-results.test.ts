/** A restore refuses a volume that it knows to give wrong results, and names the way to get it. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { assemble } from '../../../../../../compute-node/features/backup/restore/assemble.ts';
import { chooseState } from '../../../../../../compute-node/features/backup/restore/choose.ts';
import type { Assembly } from '../../../../../../compute-node/features/backup/restore/messages.ts';
import { newScratchKey } from '../../../../../../src/adapters/encryption/scratch-file.ts';
import { toPageNumber } from '../../../../../../src/log/lsn.ts';
import { backedUp } from '../../../../../support/features/backup/backed-up-cluster.ts';

it('needs --no-check for a volume with a wrong index, but not for a file or a trial', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-restores-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const { cluster, node, archive } = await backedUp(1);
  const { log } = await cluster.finish(node.volumes.get('open'));
  const body = Buffer.alloc(4_096);
  body.writeUInt32BE(2, 28); // the number of pages
  await cluster.finish(
    log.whenDurable(log.submit({ changes: [{ kind: 'image', page: toPageNumber(1), body }] }).cpl),
  );
  await cluster.finish(node.backups!.catchUp('open'));
  const selection = { name: 'open', id: null, pointInTime: null };
  const chosen = await chooseState(archive, selection, cluster.storage.nowMs * 1_000);
  const checkDatabase = async () =>
    ({ kind: 'fits', rowWarnings: [], wrongResults: ['run REINDEX'] }) as never;
  const volume = {
    selection,

    scratchKey: newScratchKey(),
    isChecked: true,
    readsAll: false,
    isOwnName: false,
  };
  const restore = (more: Partial<Assembly>) =>
    assemble(
      chosen,
      { ...volume, path: join(mkdtempSync(join(folder, 'r')), 'db'), ...more },
      { report: () => {}, checkDatabase },
    );
  await expect(restore({})).rejects.toMatchObject({
    message: expect.stringContaining('run REINDEX'),
    nextStep: expect.stringContaining('--no-check'),
  });
  await restore({ isChecked: false });
  for (const more of [{ scratchKey: null }, { isTrial: true }])
    expect((await restore(more)).notes).toEqual(['run REINDEX']);
});
