/** Shared settings that supply the master key for encryption at rest. */
import type { EncryptionSettings } from '../../src/adapters/encryption/key-source.ts';
import { text, variableOf } from './settings.ts';

export const ENCRYPTION_SETTINGS = {
  encryptionKeyFile: {
    key: 'encryptionKeyFile',
    placeholder: 'FILE',
    help: 'encrypt stored data with the master key in this file',
    parse: text(),
  },
  encryptionKeyCommand: {
    key: 'encryptionKeyCommand',
    placeholder: 'CMD',
    help: 'command that prints the master key, as an alternative to a key file',
    parse: text(),
  },
  encryptionKey: {
    key: 'encryptionKey',
    placeholder: 'KEY',
    help: 'the master key itself; use the variable, because other users can see flags',
    parse: text(),
  },
} as const;

/** Returns the environment variables that pass these settings to the processes of a local cluster. */
export function encryptionVariables(settings: EncryptionSettings): Readonly<Record<string, string>> {
  const { encryptionKeyFile, encryptionKeyCommand } = ENCRYPTION_SETTINGS;
  const { encryptionKeyFile: path, encryptionKeyCommand: command } = settings;
  return {
    ...(path === undefined ? {} : { [variableOf(encryptionKeyFile)]: path }),
    ...(command === undefined ? {} : { [variableOf(encryptionKeyCommand)]: command }),
  };
}
