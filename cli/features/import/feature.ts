/** `tidemark import` for SQLite files, and the shell's `.import` for CSV and JSON. */
import type { CommandFeature } from '../../commands/feature.ts';
import { IMPORT_USAGE } from './text/usage.ts';

export const importFeature: CommandFeature = {
  name: 'import',
  needs: [],
  commands: [
    {
      names: ['import'],
      group: 'Get started',
      load: async () => (await import('./import.ts')).addImportCommand,
    },
  ],
  dotCommands: [
    {
      name: '.import',
      usage: IMPORT_USAGE,
      help: 'Load rows from a CSV, TSV or JSON file; creates the table if needed',
      completes: ['TABLE'],
      maxArgs: Number.POSITIVE_INFINITY,
      run: async (shell, args) => (await import('./import-command.ts')).runImport(shell, args),
    },
  ],
};
