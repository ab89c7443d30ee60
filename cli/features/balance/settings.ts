/** The setting with which a compute node takes part in balancing the load. */
import type { FeatureSettings } from '../../process/feature-settings.ts';
import { yesOrNo } from '../../process/settings.ts';

export const NODE_SETTINGS: FeatureSettings = {
  before: 'autoUpgrade',
  definitions: {
    balance: {
      key: 'balance',
      placeholder: 'yes|no',
      help: 'move primaries from an overloaded compute node to less busy ones with the same label and this setting; default no',
      parse: yesOrNo(),
    },
  },
};
