/** Installs a machine as a systemd service that runs under its own user. */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync, realpathSync, statSync } from 'node:fs';
import { mkdir, rm, symlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { replaceFile } from '../../../../src/adapters/durable-files.ts';
import { withoutNodeFlags } from '../../../../src/adapters/node-flags.ts';
import { badRequest, TidemarkError } from '../../../../src/base/errors.ts';
import type { CliContext } from '../../../terminal/context.ts';
import { EXIT_USAGE } from '../../../terminal/exit.ts';
import { MACHINE_FILE } from '../directory.ts';
import { installedCommand } from '../installed-command.ts';
import { SERVICE_LINK } from '../this-machine.ts';

const USER = 'tidemark';
const UNIT = 'tidemark.service';
const UNIT_PATH = `/etc/systemd/system/${UNIT}`;
/** systemd creates this folder when it runs. */
const SYSTEMD_MARK = '/run/systemd/system';
/** The user and group without any rights, who stands in for the service's until that exists. */
const NOBODY = 65_534;

type Context = Pick<CliContext, 'env' | 'commandPath'>;

const run = promisify(execFile);

/** Rejects with BAD_REQUEST if the service could not be installed or run. It changes nothing. */
export async function requireServiceable(directory: string, context: Context): Promise<void> {
  if (!existsSync(SYSTEMD_MARK)) {
    throw badRequest('--service needs systemd, which does not run on this machine', {
      nextStep: 'Omit --service, and let your own supervisor run `tidemark serve` afterwards.',
    });
  }
  if (process.getuid?.() !== 0) throw badRequest('--service needs root', { nextStep: 'Run it with sudo.' });
  const installed = existsSync(`${SERVICE_LINK}/${MACHINE_FILE}`) ? realpathSync(SERVICE_LINK) : null;
  if (installed !== null && !(existsSync(directory) && realpathSync(directory) === installed)) {
    throw badRequest(`the service already runs the machine in ${installed}`, {
      nextStep: `If that is obsolete, run \`systemctl disable --now ${UNIT}\`, and delete ${SERVICE_LINK}.`,
    });
  }
  const [node, script] = installedCommand(context);
  if (/["'\\\p{Cc}]/u.test(directory + node + script))
    throw badRequest('systemd cannot use a path with quotes or backslashes', { nextStep: 'Choose another.' });
  let parent = dirname(directory);
  while (!existsSync(parent)) parent = dirname(parent);
  const asNobody = { uid: NOBODY, gid: NOBODY, cwd: '/', env: withoutNodeFlags(process.env) };
  await run('test', ['-x', parent], asNobody).catch((cause: unknown) => {
    throw badRequest(`the service's user could not enter ${parent}`, {
      cause,
      nextStep: 'Choose a --data outside the home folders.',
    });
  });
  try {
    // The help loads every command.
    await run(node, [script, '--help'], asNobody);
  } catch (cause) {
    throw badRequest(`the service's user could not run ${node} with ${script}`, {
      cause,
      nextStep: 'Install Node.js and Tidemark for all users, outside the home folders.',
    });
  }
}

/** Can be repeated. `share` is the backup's directory, if it has one. */
export async function installService(
  directory: string,
  context: Context,
  share: string | null,
): Promise<void> {
  if (share !== null && !existsSync(share)) {
    throw new TidemarkError('IO_ERROR', `the backup's directory ${share} does not exist on this machine`, {
      nextStep: 'Mount the share or create the directory in it, and repeat this command.',
    });
  }
  await addUser(directory, share);
  await tool('chown', '-R', '-H', `${USER}:`, directory);
  if (share !== null) await openShare(share);
  await mkdir(dirname(SERVICE_LINK), { recursive: true });
  await rm(SERVICE_LINK, { force: true });
  await symlink(directory, SERVICE_LINK);
  await replaceFile(UNIT_PATH, Buffer.from(unitText(directory, installedCommand(context))));
  await tool('systemctl', 'daemon-reload');
  await tool('systemctl', 'enable', '--now', UNIT);
}

/** A share knows its owner by number, so the user gets the number that it has on the other machines, if that is free. */
async function addUser(directory: string, share: string | null): Promise<void> {
  const exists = (user: string): Promise<boolean> => run('id', [user]).then(Boolean, () => false);
  if (await exists(USER)) return;
  const owner = share === null ? '0' : String(statSync(share).uid);
  const number = (await exists(owner)) ? [] : ['--uid', owner];
  await tool(
    'useradd',
    '--system',
    '--user-group',
    ...number,
    '--home-dir',
    directory,
    '--shell',
    '/usr/sbin/nologin',
    USER,
  );
}

async function openShare(share: string): Promise<void> {
  if (statSync(share).uid === 0 && readdirSync(share).length === 0) await tool('chown', `${USER}:`, share);
  const [uid, gid] = await Promise.all(
    ['-u', '-g'].map(async (flag) => Number((await run('id', [flag, USER])).stdout)),
  );
  await run('test', ['-w', share], { uid, gid, cwd: '/' }).catch((cause: unknown) => {
    throw new TidemarkError('IO_ERROR', `the user ${USER} (${uid}) may not write to ${share}`, {
      cause,
      nextStep:
        'Give that user the same number on all machines, give it the directory, and repeat this command.',
    });
  });
}

function unitText(directory: string, tidemark: readonly string[]): string {
  const word = (text: string): string => `"${text.replaceAll('%', '%%')}"`;
  const command = [...tidemark, 'serve', '--data', directory].map(word).join(' ');
  return `[Unit]
Description=Tidemark
Wants=network-online.target
After=network-online.target remote-fs.target time-sync.target
RequiresMountsFor=${word(directory)}
StartLimitIntervalSec=0

[Service]
Type=exec
User=${USER}
ExecStart=${command.replaceAll('$', '$$$$')}
Restart=always
RestartSec=2
# The directory or the settings are wrong, or the machine has been replaced.
RestartPreventExitStatus=${EXIT_USAGE}
# The first process stops the others in order, and starts one again that the kernel has killed.
KillMode=mixed
OOMPolicy=continue
TimeoutStopSec=120
LimitNOFILE=1048576
NoNewPrivileges=yes
PrivateDevices=yes
ProtectSystem=full

[Install]
WantedBy=multi-user.target
`;
}

async function tool(program: string, ...args: readonly string[]): Promise<void> {
  try {
    await run(program, args);
  } catch (cause) {
    const { stderr, message } = cause as { readonly stderr?: string; readonly message: string };
    throw new TidemarkError('IO_ERROR', `${program} failed: ${stderr?.trim() || message}`, {
      cause,
      nextStep: 'Correct that, and repeat this command. It continues where it stopped.',
    });
  }
}
