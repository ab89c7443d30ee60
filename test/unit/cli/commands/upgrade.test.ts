import { PassThrough } from 'node:stream';
import { Command } from 'commander';
import { afterEach, expect, it, vi } from 'vitest';
import { AdminClient } from '../../../../client/remote/admin.ts';
import { addUpgradeCommand } from '../../../../cli/commands/upgrade.ts';
import type { CliContext } from '../../../../cli/terminal/context.ts';

afterEach(() => void vi.restoreAllMocks());

it('does not raise the level unconfirmed when an obstacle vanishes between its requests', async () => {
  const blocked = { level: 4, possible: 4, highest: 5, hindrances: ['storage node a does not respond'] };
  vi.spyOn(AdminClient.prototype, 'level').mockResolvedValue(blocked);
  const raise = vi
    .spyOn(AdminClient.prototype, 'raiseLevel')
    .mockResolvedValue({ level: 5, possible: 5, highest: 5, hindrances: [] });
  const program = new Command().exitOverride();
  addUpgradeCommand(program, { env: {}, stdout: new PassThrough() } as unknown as CliContext);
  await expect(program.parseAsync(['upgrade'], { from: 'user' })).rejects.toMatchObject({
    code: 'NOT_UPGRADED',
    message: 'the cluster stays at level 4: storage node a does not respond',
  });
  expect(raise).not.toHaveBeenCalled();
});
