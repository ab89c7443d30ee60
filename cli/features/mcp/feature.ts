/** `tidemark mcp`. */
import type { CommandFeature } from '../../commands/feature.ts';

export const mcpFeature: CommandFeature = {
  name: 'mcp',
  needs: ['changes', 'diff', 'insights'],
  commands: [
    {
      names: ['mcp'],
      group: 'Connect other tools',
      load: async () => (await import('./mcp.ts')).addMcpCommand,
    },
  ],
};
