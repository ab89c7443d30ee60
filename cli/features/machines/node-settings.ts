/** The setting with which a machine tells its compute node where its agent is. */
import type { FeatureSettings } from '../../process/feature-settings.ts';
import { text } from '../../process/settings.ts';

export const NODE_SETTINGS: FeatureSettings = {
  before: 'repairAfter',
  definitions: {
    machineAgent: {
      key: 'machineAgent',
      placeholder: 'URL',
      help: "the agent of the node's machine; only `tidemark serve` sets it",
      parse: text(),
    },
  },
};
