/** Finds the machine on which a command runs, so that the command needs neither a URL nor a token. */
import { existsSync, realpathSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { join, resolve } from 'node:path';
import { DEFAULT_DATA } from '../../../client/local-cluster/layout.ts';
import { isLoopback } from '../../../src/adapters/tls/options.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import type { CliContext } from '../../terminal/context.ts';
import { MACHINE_FILE, type MachineFile, readMachine } from './directory.ts';

export const SYSTEM_DIRECTORY = '/var/lib/tidemark';
/** A link to the directory of the installed service. */
export const SERVICE_LINK = '/etc/tidemark/data';

export const MACHINE_DATA_OPTION = [
  '--data <DIR>',
  `the machine's directory (TIDEMARK_DATA; default ${SYSTEM_DIRECTORY} for root, and otherwise ${DEFAULT_DATA})`,
] as const;

export interface DataFlags {
  readonly data?: string | undefined;
}

export interface ThisMachine {
  readonly directory: string;
  readonly file: MachineFile;
}

/** Returns the directory that is the machine's, or that would be if there were one. */
export function machineDirectory({ data }: DataFlags, { env }: Pick<CliContext, 'env'>): string {
  const named = data ?? env.TIDEMARK_DATA;
  if (named) return resolve(named);
  const found = [DEFAULT_DATA, SERVICE_LINK].find((place) => existsSync(join(place, MACHINE_FILE)));
  if (found !== undefined) return realpathSync(found);
  return resolve(process.getuid?.() === 0 ? SYSTEM_DIRECTORY : DEFAULT_DATA);
}

export function findMachine(context: Pick<CliContext, 'env'>): ThisMachine | null {
  if (isBesideLocalCluster(context)) return null;
  const directory = machineDirectory({}, context);
  const file = existsSync(join(directory, MACHINE_FILE)) ? readMachine(directory) : null;
  return file && { directory, file };
}

/** An image of a machine's disk has its keys, and the addresses of production. Throws WRONG_CLUSTER on another host. */
export function requireOriginal(machine: ThisMachine): ThisMachine {
  const { ip, cluster } = machine.file;
  const own = Object.values(networkInterfaces()).flatMap((all) => all?.map(({ address }) => address) ?? []);
  if (ip === undefined || isLoopback(ip) || own.includes(ip)) return machine;
  throw new TidemarkError(
    'WRONG_CLUSTER',
    `${machine.directory} is the disk of ${ip}, which is not this machine's address`,
    {
      nextStep: `If you do mean the running cluster ${cluster.name}, run the command on one of its machines, or give --url, --tls-ca and a token.`,
    },
  );
}

/** Returns the machine with its current file, which its agent may have changed. */
export function reread({ directory, file }: ThisMachine): ThisMachine {
  return { directory, file: readMachine(directory) ?? file };
}

export function isService({ directory }: ThisMachine): boolean {
  return existsSync(SERVICE_LINK) && realpathSync(SERVICE_LINK) === realpathSync(directory);
}

/** Throws UNAUTHORIZED if a service runs here, and this user may not read its directory. */
export function refuseHiddenMachine(context: Pick<CliContext, 'env'>): void {
  if (context.env.TIDEMARK_DATA || isBesideLocalCluster(context)) return;
  if (process.getuid?.() === 0 || !existsSync(SERVICE_LINK)) return;
  throw new TidemarkError('UNAUTHORIZED', "this user may not read the keys of this machine's cluster", {
    nextStep: 'Run the command with sudo, or give --url and a token.',
  });
}

/** Beside the data of `tidemark up`, a command must not reach production by mistake. */
function isBesideLocalCluster({ env }: Pick<CliContext, 'env'>): boolean {
  return !env.TIDEMARK_DATA && existsSync(join(DEFAULT_DATA, 'cluster.json'));
}

/** Throws BAD_REQUEST if the directory is no machine's. */
export function requireMachine(flags: DataFlags, context: Pick<CliContext, 'env'>): ThisMachine {
  const directory = machineDirectory(flags, context);
  const file = readMachine(directory);
  if (file !== null) return { directory, file };
  if (flags.data === undefined) refuseHiddenMachine(context);
  throw badRequest(`${directory} belongs to no machine of a cluster`, {
    nextStep:
      'Check --data, and that its disk is mounted. Only `tidemark init` and `tidemark join` set a machine up.',
  });
}
