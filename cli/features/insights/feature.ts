/** `tidemark insights`. */
import type { CommandFeature } from '../../commands/feature.ts';

export const insightsFeature: CommandFeature = {
  name: 'insights',
  needs: [],
  commands: [
    {
      names: ['insights'],
      group: 'Diagnose',
      before: 'kill',
      load: async () => (await import('./insights.ts')).addInsightsCommand,
    },
  ],
};
