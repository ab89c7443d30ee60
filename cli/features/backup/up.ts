/** Gives `tidemark up` its `--backup`, and reports on the first backup. */
import type { UpPart } from '../../commands/up-part.ts';
import { text } from '../../process/settings.ts';
import { BACKUP_SETTINGS } from './backup-settings.ts';

const SETTINGS = { backup: { ...BACKUP_SETTINGS.backup, parse: text() } } as const;

export const UP_PART: UpPart<typeof SETTINGS> = {
  before: 'overrideProtection',
  definitions: SETTINGS,
  variables: ({ backup }) => ({
    TIDEMARK_BACKUP: backup === undefined ? '' : BACKUP_SETTINGS.backup.parse(backup),
  }),
  started: async ({ target, computeNodes }, context) => {
    const store = computeNodes.find(({ backup }) => backup !== undefined)?.backup;
    if (store === undefined) return {};
    const first = await (await import('./backup.ts')).firstBackup(target, store, context);
    return { text: first.text, ...(first.isFailing && { failure: 'the backup is failing' }) };
  },
};
