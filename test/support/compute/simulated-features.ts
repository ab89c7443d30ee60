/** The features that need no real network, clock or store, so that simulated and lean nodes run them. */
import type { Credentials } from '../../../compute-node/cluster/io/compute-node-request.ts';
import { changesFeature } from '../../../compute-node/features/changes/feature.ts';
import { deployFeature } from '../../../compute-node/features/deploy/feature.ts';
import { embeddedReplicasFeature } from '../../../compute-node/features/embedded-replicas/feature.ts';
import { globalFeature } from '../../../compute-node/features/global/feature.ts';
import { previewsFeature } from '../../../compute-node/features/previews/feature.ts';
import { tenantsFeature } from '../../../compute-node/features/tenants/feature.ts';
import { PeerAgents } from '../../../src/adapters/tls/agents.ts';

export const SIMULATED_FEATURES = [
  changesFeature,
  deployFeature,
  globalFeature,
  tenantsFeature,
  embeddedReplicasFeature,
  previewsFeature,
];

/** Such a node has other means to reach its peers. */
export const NO_CREDENTIALS: Credentials = {
  headersFor: () => Promise.reject(new Error('a simulated node sends no HTTP requests')),
  agents: new PeerAgents(null),
};
