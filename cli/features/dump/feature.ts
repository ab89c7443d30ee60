/** The shell's `.dump`. */
import type { CommandFeature } from '../../commands/feature.ts';

export const dumpFeature: CommandFeature = {
  name: 'dump',
  needs: [],
  dotCommands: [
    {
      name: '.dump',
      usage: '.dump [TABLE] [> FILE]',
      help: 'Write the database, or one table, as SQL',
      completes: ['TABLE'],
      maxArgs: 3,
      run: async (shell, args) => (await import('./dump-command.ts')).runDump(shell, args),
    },
  ],
};
