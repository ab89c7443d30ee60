/** `tidemark keys`: master keys of encryption at rest, in a file of theirs. */
import { readFile, rename, stat, writeFile } from 'node:fs/promises';
import type { Command } from 'commander';
import { type MasterKeys, newKeyText, parseMasterKeys } from '../../src/adapters/encryption/master-keys.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { AdminClient, type NodeReport } from '../client/admin.ts';
import { BackupClient } from '../client/backups.ts';
import type { CliContext } from '../terminal/context.ts';
import { addTargetOptions, type TargetFlags, targetOf } from './target-options.ts';

/** For its owner alone. */
const KEY_MODE = 0o600;

export function addKeysCommand(program: Command, context: CliContext): void {
  const keys = program
    .command('keys')
    .description('Master keys of encryption at rest: make one, exchange it, take old ones away.');
  const say = (text: string): void => void context.stdout.write(text);

  keys
    .command('create')
    .description('Make a master key, in a new file or on stdout.')
    .argument('[FILE]')
    .action(async (file?: string) => {
      const text = `${newKeyText()}\n`;
      if (file === undefined) {
        say(text);
        return;
      }
      await writeNew(file, text);
      const { id } = parseMasterKeys(text, file).newest;
      say(`Master key ${id} is in ${file}.\nKeep a copy elsewhere: without it nobody can read the data.\n`);
    });

  keys
    .command('list')
    .description('The ids of the master keys in a file, the newest first.')
    .argument('<FILE>')
    .action(async (file: string) => say(`${(await readKeys(file)).keys.ids.join('\n')}\n`));

  keys
    .command('rotate')
    .description(
      'Put a new master key in front of those in a file. Storage nodes that read it take it while they run.',
    )
    .argument('<FILE>')
    .action(async (file: string) => {
      const { text } = await readKeys(file);
      const fresh = `${newKeyText()}\n`;
      await replace(file, `${fresh}${text}`);
      const { id } = parseMasterKeys(fresh, file).newest;
      say(
        `Master key ${id} is the newest in ${file}; those before it are still there.\n` +
          `Once every storage node has taken it: tidemark keys retire ${file}\n`,
      );
    });

  addTargetOptions(
    keys
      .command('retire')
      .description(
        'Take all master keys but the newest out of a file, once no storage node and no backup needs them.',
      )
      .argument('<FILE>'),
  ).action(async (file: string, flags: TargetFlags) => {
    const { keys: known, text } = await readKeys(file);
    const { id } = known.newest;
    const admin = new AdminClient(targetOf(flags, context));
    const { nodes, backup } = await admin.status();
    refuseWhileNeeded(nodes, id);
    if (backup != null) await new BackupClient(admin).retireKeys(id, known.ids);
    await replace(file, `${lineOfNewest(text)}\n`);
    say(
      `${file} has master key ${id} alone.\nCopies of disks or of a backup that were taken before it came still need an old one.\n`,
    );
  });
}

function refuseWhileNeeded(nodes: readonly NodeReport[], newest: string): void {
  const unheard = nodes.filter(({ status }) => status === null).map(({ nodeId }) => nodeId);
  if (unheard.length > 0) {
    throw new TidemarkError('UNAVAILABLE', `which master key ${unheard.join(', ')} needs is not known`, {
      nextStep: 'Start these storage nodes, or remove them from the cluster, and try again.',
    });
  }
  const behind = nodes.filter(({ status }) => ![newest, '', undefined].includes(status?.masterKey));
  if (behind.length === 0) return;
  throw new TidemarkError(
    'IN_USE',
    `an older master key is still needed by ${behind.map(({ nodeId }) => nodeId).join(', ')}`,
    {
      nextStep: `Give them master key ${newest} as well, as the first; those that get it by a command take it at a start.`,
    },
  );
}

async function readKeys(file: string): Promise<{ readonly keys: MasterKeys; readonly text: string }> {
  let text: string;
  try {
    text = await readFile(file, 'utf8');
  } catch (cause) {
    throw new TidemarkError('IO_ERROR', `${file} cannot be read: ${(cause as Error).message}`, {
      cause,
      nextStep: 'Make one with `tidemark keys create FILE`.',
    });
  }
  return { keys: parseMasterKeys(text, file), text };
}

function lineOfNewest(text: string): string {
  return text.split('\n').find((line) => line.replace(/#.*/, '').trim() !== '') ?? '';
}

async function writeNew(file: string, text: string): Promise<void> {
  try {
    await writeFile(file, text, { flag: 'wx', mode: KEY_MODE });
  } catch (cause) {
    const isThere = (cause as NodeJS.ErrnoException).code === 'EEXIST';
    throw new TidemarkError(
      'IO_ERROR',
      isThere ? `${file} is there already` : `${file} cannot be written: ${(cause as Error).message}`,
      {
        cause,
        nextStep: isThere ? 'To exchange its key: tidemark keys rotate FILE.' : 'Choose another place.',
      },
    );
  }
}

/** At every moment whole: nodes may be reading it. */
async function replace(file: string, text: string): Promise<void> {
  const { mode } = await stat(file);
  const fresh = `${file}.new`;
  await writeFile(fresh, text, { mode: mode & 0o777, flush: true });
  await rename(fresh, file);
}
