import { expect, it, vi } from 'vitest';
import type { RebuiltState } from '../../../../../../compute-node/features/backup/restore/messages.ts';
import { restoreSettings } from '../../../../../../compute-node/features/backup/restore/settings.ts';
import { TidemarkError } from '../../../../../../src/base/errors.ts';
import { NO_LSN } from '../../../../../../src/log/lsn.ts';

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
  await restoreSettings({ ...REBUILT, concurrentTransactions: false }, change);
  expect(change).not.toHaveBeenCalled();
  await restoreSettings(REBUILT, change);
  expect(change.mock.calls).toEqual([[{ concurrentTransactions: true }]]);
});

it('restores a maximum size, unless the target has its own', async () => {
  const change = vi.fn(async (settings: object) => settings);
  await restoreSettings({ ...REBUILT, concurrentTransactions: false, maxBytes: 2 ** 20 }, change);
  expect(change).toHaveBeenLastCalledWith({ maxBytes: 2 ** 20 });
  change.mockResolvedValue({ maxBytes: 2 ** 30 });
  await restoreSettings({ ...REBUILT, concurrentTransactions: false, maxBytes: 2 ** 20 }, change);
  expect(change).toHaveBeenLastCalledWith({});
});

it('fails if the cluster refuses the setting', async () => {
  const refuse = () => Promise.reject(new TidemarkError('NO_QUORUM', 'too few nodes'));
  await expect(restoreSettings(REBUILT, refuse)).rejects.toThrow(/only the rows.*too few nodes/);
});
