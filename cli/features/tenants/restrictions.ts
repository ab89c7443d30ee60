/** `tidemark block`, `unblock`, `protect`, `unprotect` and `restrictions` (docs/operation/suspension.md). */
import type { Command } from 'commander';
import { AdminClient } from '../../../client/remote/admin.ts';
import { checkVolume } from '../../../client/remote/target.ts';
import type { VolumeRestrictions } from '../../../compute-node/features/tenants/restrictions.ts';
import type { Restrictions } from '../../../src/register/tenant.ts';
import type { CliContext } from '../../terminal/context.ts';
import { printableLine } from '../../terminal/width.ts';
import { printResult, targetCommand, type TargetFlags, targetOf } from '../../commands/target-options.ts';
import { locate } from '../../../client/remote/locate.ts';

interface RestrictionFlags extends TargetFlags {
  readonly writes?: boolean;
  readonly reason?: string;
}

type ChangeOf = (flags: RestrictionFlags) => Partial<Restrictions>;

export function addRestrictionCommands(program: Command, context: CliContext): void {
  const add = (name: string, description: string, changeOf?: ChangeOf): Command =>
    targetCommand(program, name)
      .description(description)
      .argument('<VOLUME>')
      .option('--json', 'print JSON')
      .action(async (volume: string, flags: RestrictionFlags) => {
        checkVolume(volume);
        const admin = new AdminClient(await locate(targetOf(flags, context)));
        const names = [volume];
        const restrictions = await (changeOf === undefined
          ? admin.call('GET /-/volumes/NAME/restrictions', { names })
          : admin.call('PUT /-/volumes/NAME/restrictions', { names, body: changeOf(flags) }));
        printResult(context, flags, restrictions, render(restrictions));
      });

  add('block', 'Refuse reads and writes of a volume. An administrator can still export it.', (flags) => ({
    blockReads: flags.writes !== true,
    blockWrites: true,
    blockReason: flags.reason,
  }))
    .option('--writes', 'refuse only writes')
    .option('--reason <TEXT>', 'explanation that refused clients receive');
  add('unblock', 'Lift the block of a volume.', () => ({ blockReads: false, blockWrites: false }));
  add('protect', 'Protect a volume against drops, resets and expiry.', () => ({ deleteProtection: true }));
  add('unprotect', 'Remove the protection of a volume.', () => ({ deleteProtection: false }));
  add('restrictions', 'Show whether a volume is blocked or protected.');
}

function render({
  name,
  blockReads,
  blockWrites,
  blockReason,
  deleteProtection,
}: VolumeRestrictions): string {
  const reason = blockReason === null ? '.' : `: ${blockReason}`;
  const block =
    blockReads || blockWrites
      ? `blocked for ${blockReads ? 'reads and ' : ''}writes${reason}`
      : 'not blocked.';
  return `${printableLine(`Volume ${name} is ${block}`)}\nIt is ${deleteProtection ? '' : 'not '}protected against dropping.\n`;
}
