/** Gives the commands on a machine its keys, unless the user names others. */
import { type KeySource, keySourceIn } from '../../../src/adapters/encryption/key-source.ts';
import type { CliContext } from '../../terminal/context.ts';
import { keyPathsOf } from './key-paths.ts';
import { readSettings, type Variables } from './settings-file.ts';
import { findMachine } from './this-machine.ts';

/** Returns the variables with which `tidemark token create` signs as the machine's compute node does. */
export function signingVariables(context: CliContext): Variables {
  const machine = findMachine(context);
  if (machine === null) return {};
  const { TIDEMARK_AUTH_AUDIENCE = '', TIDEMARK_AUTH_ISSUER = '' } = readSettings(machine.directory);
  const TIDEMARK_TOKEN_KEY = keyPathsOf(machine.directory).tokenKey;
  return { TIDEMARK_TOKEN_KEY, TIDEMARK_AUTH_AUDIENCE, TIDEMARK_AUTH_ISSUER };
}

/** Returns the machine's master keys, and lets this process use the machine's credentials for its bucket. */
export function backupAccess(context: CliContext): KeySource | null {
  const machine = findMachine(context);
  if (machine === null) return null;
  const settings = readSettings(machine.directory);
  useStoreSettings(settings);
  return keySourceIn(settings) ?? { kind: 'file', path: keyPathsOf(machine.directory).masterKeys };
}

/** The client of a bucket reads the environment. It keeps the user's own credentials, if there are any. */
export function useStoreSettings(settings: Variables): void {
  if (process.env.AWS_ACCESS_KEY_ID || process.env.AWS_PROFILE) return;
  for (const [name, value] of Object.entries(settings))
    if (name.startsWith('AWS_')) process.env[name] ||= value;
}
