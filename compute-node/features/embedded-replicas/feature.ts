/** Serves libSQL's embedded replicas. */
import type { ServedFeature } from '../../server/served-feature.ts';
import type { ReplicaSource } from './api.ts';
import { REPLICA_REGISTERS } from './client-register.ts';
import { ReplicaEndpoints } from './server/endpoints.ts';
import { ReplicaSourceOnNode } from './source.ts';

declare module '../../node-feature.ts' {
  interface FeatureParts {
    embeddedReplicas: ReplicaSource;
  }
}

declare module '../../server/config.ts' {
  interface FeatureConfig {
    /** Lets embedded replicas keep transactions open through an HTTP proxy. */
    readonly unsafeReplicaTransactions?: boolean;
  }
}

export const embeddedReplicasFeature: ServedFeature = {
  name: 'embedded-replicas',
  needs: ['diff', 'mask', 'sqlean', 'vectors'],
  replicaRegisters: REPLICA_REGISTERS,
  serve: ({ config, node }) =>
    new ReplicaEndpoints(() => node().features.embeddedReplicas, config.unsafeReplicaTransactions === true),
  start({ context, timelines, computeNodes, features }) {
    const source = new ReplicaSourceOnNode(context, timelines, computeNodes);
    features.embeddedReplicas = source;
    return { onDropWanted: (name) => source.closeIdleConnections(name) };
  },
};
