/** A compute node's setting for embedded replicas. */
import type { FeatureSettings } from '../../process/feature-settings.ts';
import { yesOrNo } from '../../process/settings.ts';

export const NODE_SETTINGS: FeatureSettings = {
  before: 'memoryBytes',
  definitions: {
    unsafeReplicaTransactions: {
      key: 'unsafeReplicaTransactions',
      placeholder: 'yes|no',
      help: 'allow transactions of embedded replicas through an HTTP proxy, where a network failure can lose a write or commit part of a transaction; default no',
      parse: yesOrNo(),
    },
  },
};
