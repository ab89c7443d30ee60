/** `tidemark init` creates a cluster, with this machine as its first. */
import { randomUUID } from 'node:crypto';
import { access, constants } from 'node:fs/promises';
import { devNull } from 'node:os';
import type { Command } from 'commander';
import { keySourceIn } from '../../../../src/adapters/encryption/key-source.ts';
import { parseLocation } from '../../../../src/adapters/object-store/location.ts';
import { openObjectStore } from '../../../../src/adapters/object-store/open.ts';
import { pinOf } from '../../../../src/adapters/tls/pin.ts';
import { closing } from '../../../../src/base/cleanup.ts';
import { badRequest, orElse, TidemarkError } from '../../../../src/base/errors.ts';
import { VOLUME_NAME_PATTERN } from '../../../../src/base/limits.ts';
import { createMachine, type NewMachine } from '../tasks/create.ts';
import { FORMAT, readMachine, selfOf } from '../directory.ts';
import { newAuthority, newKeySet } from '../key-sets.ts';
import { OwnAgent } from '../tasks/own-agent.ts';
import { useStoreSettings } from '../own-keys.ts';
import { holdPorts } from '../ports.ts';
import { readKit, type RecoveryKit, writeKit } from '../tasks/recovery-kit.ts';
import { type Admission, missingMachines } from '../roster.ts';
import { requireServiceable } from '../tasks/service.ts';
import type { Variables } from '../settings-file.ts';
import { machineDirectory, type ThisMachine } from '../this-machine.ts';
import { flagValue } from '../../../process/settings.ts';
import { invitationText, kitText } from './texts.ts';
import type { CliContext } from '../../../terminal/context.ts';
import { launch } from './launch.ts';
import {
  addSetupOptions,
  checkSecurity,
  givenSettings,
  requireSameMachine,
  type SetupFlags,
  wantedPlace,
} from './setup-options.ts';

interface InitFlags extends SetupFlags {
  readonly name?: string;
  /** False for --no-backup. */
  readonly backup?: string | false;
  readonly recover?: string;
}

export function addInitCommand(program: Command, context: CliContext): void {
  const command = program
    .command('init')
    .summary('Create a cluster for production, with this machine as the first of three.')
    .description(
      'Create a cluster for production, with this machine as the first of three. It has TLS, tokens and encryption. ' +
        'The command prints what to run on the other two machines, and can be repeated.',
    );
  command
    .option('--name <NAME>', "the cluster's name", flagValue(command))
    .option('--backup <URL>', 'back up to s3://BUCKET/PREFIX, or to a directory that all machines share')
    .option('--no-backup', 'do without a backup')
    .option('--recover <KIT>', 'take the name, keys and backup of a lost cluster from its recovery kit');
  addSetupOptions(command).action((flags: InitFlags) => init(flags, context));
}

async function init(flags: InitFlags, context: CliContext): Promise<void> {
  const directory = machineDirectory(flags, context);
  const kit = flags.recover === undefined ? null : readKit(flags.recover);
  const name = nameOf(flags, kit);
  const backup = backupOf(flags, context, kit);
  const { TIDEMARK_BACKUP: _, ...others } = {
    ...kit?.settings,
    ...givenSettings(flags, context, backup?.startsWith('s3:') === true),
  };
  const settings = { ...others, ...(backup !== null && { TIDEMARK_BACKUP: backup }) };
  if (flags.service === true) await requireServiceable(directory, context);

  const found = readMachine(directory);
  if (found !== null) requireSameCluster({ directory, file: found }, name, flags, settings);
  const file = found ?? (await createMachine(directory, () => firstMachine(name, flags, settings, kit)));
  const own = { directory, file };
  const isIncomplete = missingMachines(file.cluster.roster) > 0;
  context.stdout.write(`This machine is ${selfOf(file).name} of the cluster ${name}, in ${directory}.\n`);
  const newKit = backup !== null && isIncomplete ? await writeKit(own, backup) : null;
  if (newKit !== null) context.stdout.write(kitText(newKit.path, settings));

  await launch(own, context, {
    isService: flags.service === true,
    isSetUp: true,
    onStarted: async () => {
      if (!isIncomplete) return;
      const agent = new OwnAgent(own);
      if (newKit !== null) await agent.noteKit(newKit);
      const invited = await agent.invite({});
      context.stdout.write(invitationText(invited, { ...flags, port: selfOf(file).port }));
    },
  });
}

function nameOf({ name }: InitFlags, kit: RecoveryKit | null): string {
  const chosen = name ?? kit?.name;
  if (chosen !== undefined && VOLUME_NAME_PATTERN.test(chosen)) return chosen;
  throw badRequest(chosen === undefined ? 'the cluster needs a name' : `"${chosen}" is not a valid name`, {
    nextStep: 'Give --name 1 to 63 characters from a–z, 0–9 and "-", starting with a letter or digit.',
  });
}

function backupOf({ backup }: InitFlags, { env }: CliContext, kit: RecoveryKit | null): string | null {
  if (backup === false) return null;
  const given = backup ?? (env.TIDEMARK_BACKUP || kit?.settings.TIDEMARK_BACKUP);
  if (given !== undefined) return parseLocation(given).url;
  throw badRequest('a cluster for production needs a backup', {
    nextStep: 'Add --backup s3://BUCKET/PREFIX or a directory that all machines share, or else --no-backup.',
  });
}

function requireSameCluster(own: ThisMachine, name: string, flags: InitFlags, settings: Variables): void {
  const { cluster } = own.file;
  const isRecovery = cluster.recoversFrom !== undefined;
  const isSame = cluster.name === name && isRecovery === (flags.recover !== undefined);
  if (!isSame || selfOf(own.file).invitation !== null) {
    throw new TidemarkError(
      'WRONG_CLUSTER',
      `${own.directory} already belongs to the cluster ${cluster.name}`,
      {
        nextStep: 'Run `tidemark serve` to start that machine, or choose an empty directory with --data DIR.',
      },
    );
  }
  requireSameMachine(own, flags, settings);
}

async function firstMachine(
  name: string,
  flags: InitFlags,
  settings: Variables,
  kit: RecoveryKit | null,
): Promise<NewMachine> {
  const { host, port, zone = 'az1' } = wantedPlace(flags);
  await using _ports = await holdPorts({ host, port });
  await checkSecurity(settings, host);
  const { TIDEMARK_BACKUP: backup } = settings;
  if (flags.service === true) forgetUsersCredentials();
  const recoversFrom = kit === null ? undefined : await lostBackup(kit, settings);
  if (backup !== undefined) {
    if (kit === null) await requireUsableStore(backup, settings);
    // The recovery kit goes there.
    await access('.', constants.W_OK);
  }
  const authority = newAuthority();
  const id = pinOf(authority.cert);
  const place = { name: zone, zone, host, port, generation: 1 };
  const first: Admission = { id, authority: authority.cert, ...place, invitation: null, stage: 'started' };
  const keySet = newKeySet(
    1,
    'used',
    kit === null ? {} : { tokenKey: kit.tokenKey, masterKeys: kit.masterKeys },
  );
  const cluster = { id: randomUUID(), name, roster: [first], keySets: [keySet], kits: [], recoversFrom };
  return { settings, file: { format: FORMAT, id, authority, invitations: [], cluster } };
}

/** The service has only the credentials in its settings and those of the machine's role, so the check must have no others. */
function forgetUsersCredentials(): void {
  for (const name of Object.keys(process.env))
    if (/^AWS_(?:PROFILE|SESSION_TOKEN|ACCESS_KEY_ID|SECRET_ACCESS_KEY)$/.test(name))
      delete process.env[name];
  process.env.AWS_SHARED_CREDENTIALS_FILE = devNull;
  process.env.AWS_CONFIG_FILE = devNull;
}

/** A new master key would not open what another cluster keeps in the store. */
async function requireUsableStore(url: string, settings: Variables): Promise<void> {
  if (!(await hasBackup(url, settings)) || keySourceIn(settings) !== null) return;
  throw new TidemarkError('NOT_EMPTY', `${url} has the backup of another cluster`, {
    nextStep: 'Choose another prefix or directory. To recover that cluster, give its kit with --recover.',
  });
}

/** Returns the store with the lost cluster's backup, which may have moved to the new cluster's. */
async function lostBackup(kit: RecoveryKit, settings: Variables): Promise<string> {
  const named = [kit.settings.TIDEMARK_BACKUP, settings.TIDEMARK_BACKUP].filter((url) => url !== undefined);
  const places = [...new Set(named)];
  const found: string[] = [];
  for (const url of places) {
    // The former store may be gone, as long as the new one is usable.
    const isFormer = url !== places.at(-1);
    if (await hasBackup(url, settings).catch(isFormer ? orElse(false) : undefined)) found.push(url);
  }
  const [only, other] = found;
  if (other !== undefined) {
    throw new TidemarkError('NOT_EMPTY', `both ${only} and ${other} have a backup`, {
      nextStep:
        'Give --backup an empty store, or omit it. To recover from the second, change TIDEMARK_BACKUP in a copy of the kit.',
    });
  }
  if (only !== undefined) return only;
  throw new TidemarkError('NO_BACKUP', `there is no backup in ${places.join(' or ')}`, {
    nextStep: 'Mount its share, or give its new place with --backup.',
  });
}

async function hasBackup(url: string, settings: Variables): Promise<boolean> {
  useStoreSettings(settings);
  using store = closing(await openObjectStore(url));
  const { folders, objects } = await store.list('v1');
  return folders.length + objects.length > 0;
}
