/** `tidemark rotate` replaces the keys that all machines share, and `tidemark recovery-kit` writes the file that has them. */
import type { Command } from 'commander';
import { keySourceIn } from '../../../../src/adapters/encryption/key-source.ts';
import { badRequest, ignoring, orElse } from '../../../../src/base/errors.ts';
import { OwnAgent } from '../tasks/own-agent.ts';
import { recordedBackup, writeKit } from '../tasks/recovery-kit.ts';
import { rotateKeys } from '../tasks/rotation.ts';
import { readSettings } from '../settings-file.ts';
import { type DataFlags, MACHINE_DATA_OPTION, requireMachine } from '../this-machine.ts';
import { kitText, rotatedText } from './texts.ts';
import { isConfirmed } from '../../../terminal/confirm.ts';
import type { CliContext } from '../../../terminal/context.ts';
import { printable } from '../../../terminal/width.ts';
import type { MasterKeyFeature } from '../../../commands/master-keys.ts';

interface RotateFlags extends DataFlags {
  readonly keepOld?: boolean;
  readonly yes?: boolean;
}

const QUESTION =
  "Replace the cluster's keys? Every token of the old key stops working. A machine whose disk was stolen or copied must have been replaced first.";
const OLD_KITS = 'Earlier kits cannot restore what is backed up from now on.\n';

export function addMachineKeyCommands(
  program: Command,
  context: CliContext,
  features: readonly MasterKeyFeature[],
): void {
  program
    .command('rotate')
    .summary("Replace the cluster's CA, token key and master key, as after the theft of a disk.")
    .description(
      "Replace the cluster's CA, token key and master key, while it serves. Run it on any machine of the cluster. " +
        'It writes a new recovery kit, and continues a rotation that is unfinished. ' +
        'First replace any machine whose disk was stolen or copied, or that disk can fetch the new keys.',
    )
    .option('--keep-old', 'go on accepting the old tokens, until the command is run again without this flag')
    .option('--yes', 'skip the confirmation prompt')
    .option(...MACHINE_DATA_OPTION)
    .action(async (flags: RotateFlags) => {
      const own = requireMachine(flags, context);
      const settings = readSettings(own.directory);
      const keepsOld = flags.keepOld === true;
      if (!keepsOld && flags.yes !== true && !(await isConfirmed(context, QUESTION))) return;
      context.finishWithoutReader();
      const report = await rotateKeys(own, {
        keepsOld,
        features,
        say: (text) => void context.stdout.write(`${printable(text)}\n`),
        onKit: (path) =>
          void context.stdout.write(
            `${kitText(path, settings)}${keySourceIn(settings) === null ? OLD_KITS : ''}`,
          ),
      });
      context.stdout.write(rotatedText(report, settings));
    });

  program
    .command('recovery-kit')
    .description('Write a recovery kit into the current directory. Run it on any machine of the cluster.')
    .option(...MACHINE_DATA_OPTION)
    .action(async (flags: DataFlags) => {
      const own = requireMachine(flags, context);
      const settings = readSettings(own.directory);
      // The kit is most needed when the cluster is down.
      const backup = await recordedBackup(own).catch(orElse(settings.TIDEMARK_BACKUP));
      if (backup === undefined) {
        throw badRequest('a recovery kit opens a backup, and this machine knows of none', {
          nextStep:
            'Set TIDEMARK_BACKUP in settings.env on every machine, and run `tidemark restart --rolling`.',
        });
      }
      const kit = await writeKit(own, backup);
      context.stdout.write(kitText(kit.path, settings));
      await Promise.try(() => new OwnAgent(own).noteKit(kit)).catch(ignoring());
    });
}
