/**
 * The data directory of a machine:
 *
 *     machine.json   the machine's identity, and its copy of the roster and the keys
 *     settings.env   the operator's settings (settings-file.ts)
 *     keys/          the files that the nodes read, which derive from machine.json (agent/key-files.ts)
 *     nodes/az1-a/   a storage node's data directory
 *     logs/          the logs of the nodes
 *     cache/, tmp/   the compute node's files, which may be deleted while it is stopped
 *     up.lock        the process that runs the machine
 *
 * One atomic write of machine.json turns a directory into a machine, so an interrupted `init` or `join` leaves either a
 * whole machine or none.
 */
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { replaceFile } from '../../../src/adapters/durable-files.ts';
import { goneIs } from '../../../src/adapters/file-errors.ts';
import type { KeyPair } from '../../../src/adapters/tls/certificates.ts';
import { TidemarkError, unlessThrown } from '../../../src/base/errors.ts';
import type { KeySet } from './key-sets.ts';
import type { Admission, Roster } from './roster.ts';

export const FORMAT = 1;
export const MACHINE_FILE = 'machine.json';
const SECRET_MODE = 0o600;

/** Records that an operator has got a recovery kit. */
export interface WrittenKit {
  /** The id of its latest keys. */
  readonly keySet: string;
  readonly store: string;
}

/** What the machines of a cluster share. */
export interface Cluster {
  readonly id: string;
  readonly name: string;
  readonly roster: Roster;
  readonly keySets: readonly KeySet[];
  readonly kits: readonly WrittenKit[];
  /** The backup of the lost cluster, if this one was created from a recovery kit. */
  readonly recoversFrom?: string | undefined;
}

/** An invitation, as the machine that has issued it remembers it. */
export interface IssuedInvitation {
  /** The hash of its secret. */
  readonly id: string;
  readonly expiresAtMs: number;
  readonly machinesLeft: number;
}

export interface MachineFile {
  readonly format: typeof FORMAT;
  readonly id: string;
  /** The machine's own CA, which signs its certificate for the other machines. */
  readonly authority: KeyPair;
  /** The IP address at which the machine last ran. */
  readonly ip?: string;
  readonly invitations: readonly IssuedInvitation[];
  readonly cluster: Cluster;
}

export function selfOf({ id, cluster }: MachineFile): Admission {
  return cluster.roster.find((admission) => admission.id === id) as Admission;
}

/** Returns null if the directory is no machine's. Throws CORRUPT or WRONG_FORMAT. */
export function readMachine(directory: string): MachineFile | null {
  const path = join(directory, MACHINE_FILE);
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch (error) {
    return goneIs(null)(error as NodeJS.ErrnoException);
  }
  // The parser's message would quote the keys.
  const file = unlessThrown(() => JSON.parse(text) as MachineFile | null, null);
  if (typeof file?.format !== 'number') {
    throw new TidemarkError('CORRUPT', `${path} is damaged`, {
      nextStep:
        'Move the directory away, and let this machine replace itself with `tidemark join --replace`.',
    });
  }
  if (file.format === FORMAT) return file;
  throw new TidemarkError('WRONG_FORMAT', `${path} was written by a later release of Tidemark`, {
    nextStep: 'Install that release again.',
  });
}

export function writeMachine(directory: string, file: MachineFile): Promise<void> {
  return writeSecret(join(directory, MACHINE_FILE), `${JSON.stringify(file, null, 2)}\n`);
}

/** Replaces the file atomically. It leaves an equal file alone, so that the nodes see no change. */
export async function writeSecret(path: string, text: string): Promise<void> {
  if ((await readFile(path, 'utf8').catch(goneIs(null))) === text) return;
  await replaceFile(path, Buffer.from(text), { mode: SECRET_MODE });
}
