/** `tidemark analyze`. */
import type { CommandFeature } from '../../commands/feature.ts';

export const analyticsFeature: CommandFeature = {
  name: 'analytics',
  needs: ['changes'],
  commands: [
    {
      names: ['analyze'],
      group: 'Connect other tools',
      load: async () => (await import('./analyze.ts')).addAnalyzeCommand,
    },
  ],
};
