/** `tidemark keys` manages a file of master keys for encryption at rest. */
import { readFile, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Command } from 'commander';
import { makeDirectory, sync } from '../../src/adapters/durable-files.ts';
import { type MasterKeys, newKeyText, parseMasterKeys } from '../../src/adapters/encryption/master-keys.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import { type MasterKeyFeature, releaseOldKeys } from './master-keys.ts';
import type { CliContext } from '../terminal/context.ts';
import { writeWhole } from '../text/write-file.ts';
import { targetCommand, type TargetFlags, targetOf } from './target-options.ts';

/** Only the owner may read or write a key file. */
const KEY_MODE = 0o600;

export function addKeysCommand(
  program: Command,
  context: CliContext,
  features: readonly MasterKeyFeature[],
): void {
  const keys = program
    .command('keys')
    .description('Create, rotate and retire master keys for encryption at rest.');
  const print = (text: string): void => void context.stdout.write(text);

  keys
    .command('create')
    .description('Create a master key, and write it to a new file or to stdout.')
    .argument('[FILE]')
    .action(async (file?: string) => {
      const text = `${newKeyText()}\n`;
      if (file === undefined) {
        print(text);
        return;
      }
      await writeNew(file, text);
      const { id } = parseMasterKeys(text, file).newest;
      print(
        `Wrote master key ${id} to ${file}.\nKeep a copy elsewhere: the data cannot be read without it.\n`,
      );
    });

  keys
    .command('list')
    .description('List the ids of the master keys in a file, newest first.')
    .argument('<FILE>')
    .action(async (file: string) => print(`${(await readKeys(file)).keys.ids.join('\n')}\n`));

  keys
    .command('rotate')
    .description(
      'Add a new master key at the top of a key file. Storage nodes that read the file adopt the key without a restart.',
    )
    .argument('<FILE>')
    .action(async (file: string) => {
      const { text } = await readKeys(file);
      const fresh = `${newKeyText()}\n`;
      await replace(file, text, `${fresh}${text}`);
      const { id } = parseMasterKeys(fresh, file).newest;
      print(
        `Added master key ${id} to ${file}. The file still contains the older keys.\n` +
          'Renew the copy that you keep elsewhere now: the old copy cannot restore what is backed up from here on.\n' +
          `Then copy the file to every machine. When every node has adopted the new key, run: tidemark keys retire ${file}\n`,
      );
    });

  targetCommand(keys, 'retire')
    .description(
      'Remove all master keys except the newest from a file, once no storage node or backup needs them.',
    )
    .argument('<FILE>')
    .action(async (file: string, flags: TargetFlags) => {
      const { keys: known, text } = await readKeys(file);
      const { id } = known.newest;
      await releaseOldKeys(new AdminClient(targetOf(flags, context)), known, file, features);
      await replace(file, text, `${lineOfNewest(text)}\n`);
      print(
        `${file} now contains only master key ${id}.\n` +
          `Check that the copy that you keep elsewhere has key ${id}: a restore needs it.\n` +
          'You still need an old key for copies of disks or backups made before the rotation, and for backups that this cluster does not write to.\n',
      );
    });
}

async function readKeys(file: string): Promise<{ readonly keys: MasterKeys; readonly text: string }> {
  const text = await readFile(file, 'utf8').catch((cause: Error) => {
    throw new TidemarkError('IO_ERROR', `cannot read ${file}: ${cause.message}`, {
      cause,
      nextStep: 'Create a key file with `tidemark keys create FILE`.',
    });
  });
  return { keys: parseMasterKeys(text, file), text };
}

function lineOfNewest(text: string): string {
  return text.split('\n').find((line) => line.replace(/#.*/, '').trim() !== '') ?? '';
}

async function writeNew(file: string, text: string): Promise<void> {
  try {
    await makeDirectory(dirname(file));
    await writeFile(file, text, { flag: 'wx', mode: KEY_MODE, flush: true });
    await sync(dirname(file));
  } catch (cause) {
    const { code, syscall } = cause as NodeJS.ErrnoException;
    const exists = code === 'EEXIST' && syscall === 'open';
    throw new TidemarkError(
      'IO_ERROR',
      exists ? `${file} already exists` : `cannot write ${file}: ${(cause as Error).message}`,
      {
        cause,
        nextStep: exists ? 'To rotate its key, run `tidemark keys rotate FILE`.' : 'Choose another location.',
      },
    );
  }
}

/**
 * Replaces the file atomically and durably. Nodes may be reading it, and wrap their data keys with what they
 * read.
 */
function replace(file: string, before: string, text: string): Promise<void> {
  return writeWhole(file, async (handle) => {
    await handle.writeFile(text);
    // A key that was added in the meantime may be in use already.
    if ((await readKeys(file)).text === before) return;
    throw new TidemarkError('IN_USE', `${file} was modified while this command was running`, {
      nextStep: 'This command did not change the file. Run it again.',
    });
  });
}
