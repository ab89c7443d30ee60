/** `tidemark console`, and the address of the console that `up` prints. */
import type { CommandFeature } from '../../commands/feature.ts';

export const consoleFeature: CommandFeature = {
  name: 'console',
  needs: [],
  commands: [
    {
      names: ['console'],
      group: 'Get started',
      before: 'volumes',
      load: async () => (await import('./console.ts')).addConsoleCommand,
    },
  ],
  up: async () => ({ started: ({ url }) => ({ links: [`Console: ${url}/-/`] }) }),
};
