/** Installs a machine as a systemd service that runs under its own user. */
import { execFile } from 'node:child_process';
import { existsSync, realpathSync } from 'node:fs';
import { mkdir, rm, symlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { replaceFile } from '../../../src/adapters/durable-files.ts';
import { withoutNodeFlags } from '../../../src/adapters/node-flags.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import { EXIT_USAGE } from '../../terminal/exit.ts';
import { MACHINE_FILE } from '../directory.ts';
import { SERVICE_LINK } from '../this-machine.ts';

const USER = 'tidemark';
const UNIT = 'tidemark.service';
const UNIT_PATH = `/etc/systemd/system/${UNIT}`;
/** systemd creates this folder when it runs. */
const SYSTEMD_MARK = '/run/systemd/system';
/** The user and group without any rights, who stands in for the service's until that exists. */
const NOBODY = 65_534;

const run = promisify(execFile);

/** Rejects with BAD_REQUEST if the service could not be installed or run. It changes nothing. */
export async function requireServiceable(directory: string, commandPath: string): Promise<void> {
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
  if (/["'\\\p{Cc}]/u.test(directory + commandPath + process.execPath))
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
    await run(process.execPath, [commandPath, '--version'], asNobody);
  } catch (cause) {
    throw badRequest(`the service's user could not run ${process.execPath} with ${commandPath}`, {
      cause,
      nextStep: 'Install Node.js and Tidemark for all users, outside the home folders.',
    });
  }
}

/** Can be repeated. `folders` are further ones that the service writes to, and that it gets unless they exist. */
export async function installService(
  directory: string,
  commandPath: string,
  folders: readonly string[],
): Promise<void> {
  await run('id', [USER]).catch(() =>
    tool(
      'useradd',
      '--system',
      '--user-group',
      '--home-dir',
      directory,
      '--shell',
      '/usr/sbin/nologin',
      USER,
    ),
  );
  await tool('chown', '-R', '-H', `${USER}:`, directory);
  for (const folder of folders.filter((path) => !existsSync(path)))
    await tool('install', '-d', '-o', USER, '-g', USER, folder);
  await mkdir(dirname(SERVICE_LINK), { recursive: true });
  await rm(SERVICE_LINK, { force: true });
  await symlink(directory, SERVICE_LINK);
  await replaceFile(UNIT_PATH, Buffer.from(unitText(directory, commandPath)));
  await tool('systemctl', 'daemon-reload');
  await tool('systemctl', 'enable', '--now', UNIT);
}

export function unitText(directory: string, commandPath: string): string {
  const word = (text: string): string => `"${text.replaceAll('%', '%%')}"`;
  const command = [process.execPath, commandPath, 'serve', '--data', directory].map(word).join(' ');
  return `[Unit]
Description=Tidemark
Wants=network-online.target
After=network-online.target time-sync.target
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
