/** The setting with which an operator ends or weakens a protection that the cluster has recorded. */
import { parseOverrides } from '../../src/register/protections.ts';

export const PROTECTION_SETTINGS = {
  overrideProtection: {
    key: 'overrideProtection',
    placeholder: 'LIST',
    help: "for one start: tokens, backup or encryption, for which this process's settings replace the cluster's even if they are weaker",
    isRepeatable: true,
    parse: parseOverrides,
  },
} as const;
