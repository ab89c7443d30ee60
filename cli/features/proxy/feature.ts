/** `tidemark proxy`. */
import type { CommandFeature } from '../../commands/feature.ts';

export const proxyFeature: CommandFeature = {
  name: 'proxy',
  needs: [],
  commands: [
    {
      names: ['proxy'],
      group: 'Run in production',
      before: 'invite',
      hasNoTarget: true,
      load: async () => (await import('./proxy.ts')).addProxyCommand,
    },
  ],
};
