/** The commands that set up and run a cluster's machines, and the defaults of other commands there. */
import type { CommandFeature } from '../../commands/feature.ts';

export const machinesFeature: CommandFeature = {
  name: 'machines',
  needs: ['backup'],
  commands: [
    {
      names: ['init'],
      group: 'Run in production',
      load: async () => (await import('./commands/init.ts')).addInitCommand,
    },
    {
      names: ['join'],
      group: 'Run in production',
      load: async () => (await import('./commands/join.ts')).addJoinCommand,
    },
    {
      names: ['serve'],
      group: 'Run in production',
      load: async () => (await import('./commands/serve.ts')).addServeCommand,
    },
    {
      names: ['invite'],
      group: 'Run in production',
      load: async () => (await import('./commands/invite.ts')).addInviteCommand,
    },
    {
      names: ['restart'],
      group: 'Run in production',
      load: async () => (await import('./commands/restart.ts')).addRestartCommand,
    },
    {
      names: ['rotate', 'recovery-kit'],
      group: 'Run in production',
      load: async () => (await import('./commands/keys.ts')).addMachineKeyCommands,
    },
  ],
  nodeSettings: async () => (await import('./node-settings.ts')).NODE_SETTINGS,
  status: async () => (await import('./status.ts')).STATUS_PART,
  ownCluster: async (context) => (await import('./own-cluster.ts')).ownCluster(context),
};
