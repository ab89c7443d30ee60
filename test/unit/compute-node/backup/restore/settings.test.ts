import { expect, it, vi } from 'vitest';
import type { RebuiltState } from '../../../../../compute-node/backup/restore/messages.ts';
import { restoreConcurrency } from '../../../../../compute-node/backup/restore/settings.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { NO_LSN } from '../../../../../src/log/lsn.ts';

const REBUILT: RebuiltState = {
  id: 'id',
  state: { lsn: NO_LSN, micros: 0 },
  sizeBytes: 0,
  foreignKeys: true,
  concurrentTransactions: true,
  notes: [],
};

it('changes the setting only if the original had it on', async () => {
  const change = vi.fn(async (settings: object) => settings);
  await restoreConcurrency({ ...REBUILT, concurrentTransactions: false }, change);
  expect(change).not.toHaveBeenCalled();
  expect((await restoreConcurrency(REBUILT, change)).notes).toEqual([]);
  expect(change.mock.calls).toEqual([[{ concurrentTransactions: true }]]);
});

it('adds a note if the cluster refuses or ignores the setting', async () => {
  const refuse = () => Promise.reject(new TidemarkError('UNSUPPORTED', 'it needs level 5'));
  expect((await restoreConcurrency(REBUILT, refuse)).notes).toEqual([
    expect.stringContaining('needs level 5'),
  ]);
  expect((await restoreConcurrency(REBUILT, async () => ({}))).notes).toEqual([
    expect.stringContaining('has no such setting'),
  ]);
});
