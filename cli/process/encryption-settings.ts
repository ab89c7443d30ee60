/** Where processes get the master key of encryption at rest: settings that they share. */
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

/** For the processes of a cluster that is started as a whole: they take them from there. */
export function encryptionVariables(settings: EncryptionSettings): Readonly<Record<string, string>> {
  const { encryptionKeyFile, encryptionKeyCommand } = ENCRYPTION_SETTINGS;
  const { encryptionKeyFile: path, encryptionKeyCommand: command } = settings;
  return {
    ...(path === undefined ? {} : { [variableOf(encryptionKeyFile)]: path }),
    ...(command === undefined ? {} : { [variableOf(encryptionKeyCommand)]: command }),
  };
}
