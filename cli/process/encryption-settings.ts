/** Shared settings that supply the master key for encryption at rest. */
import type { EncryptionSettings } from '../../src/adapters/encryption/key-source.ts';
import { text, variableOf } from './settings.ts';

export const ENCRYPTION_SETTINGS = {
  encryptionKeyFile: {
    key: 'encryptionKeyFile',
    placeholder: 'FILE',
    help: 'encrypt what is stored, with the master key in this file',
    parse: text(),
  },
  encryptionKeyCommand: {
    key: 'encryptionKeyCommand',
    placeholder: 'CMD',
    help: 'or: with the master key that this command prints',
    parse: text(),
  },
  encryptionKey: {
    key: 'encryptionKey',
    placeholder: 'KEY',
    help: 'or: the master key itself; in the variable, as others see flags',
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
