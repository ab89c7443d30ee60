/** The commands that compare points in time, and apply their differences. */
import type { CommandFeature } from '../../commands/feature.ts';

export const diffFeature: CommandFeature = {
  name: 'diff',
  needs: [],
  commands: [
    {
      names: ['undo'],
      group: 'Clone and undo',
      load: async () => (await import('./undo.ts')).addUndoCommand,
    },
    {
      names: ['restore-rows'],
      group: 'Clone and undo',
      load: async () => (await import('./restore-rows.ts')).addRestoreRowsCommand,
    },
    {
      names: ['diff'],
      group: 'Clone and undo',
      load: async () => (await import('./diff.ts')).addDiffCommand,
    },
    {
      names: ['merge'],
      group: 'Clone and undo',
      load: async () => (await import('./merge.ts')).addMergeCommand,
    },
  ],
};
