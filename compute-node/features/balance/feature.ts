/** Moves primaries from busy compute nodes to idle ones. */
import type { ServedFeature } from '../../server/served-feature.ts';
import { balancedNode } from './balanced-node.ts';
import { Balancer, type BalanceStatus } from './balancer.ts';
import { balanceMetrics } from './metrics.ts';
import { LOAD_ROUTES } from './routes.ts';

declare module '../../node-feature.ts' {
  interface FeatureParts {
    balance: Balancer;
  }
}

declare module '../../node-options.ts' {
  interface FeatureOptions {
    /** Gives primaries to less busy compute nodes that have this option too, and takes theirs. */
    readonly isBalanced?: boolean;
  }
}

declare module '../../server/config.ts' {
  interface FeatureConfig {
    /** See `isBalanced`. */
    readonly balance?: boolean;
  }
}

declare module '../../server/admin/api.ts' {
  interface FeatureRoutes extends Readonly<typeof LOAD_ROUTES> {}
}

declare module '../../monitoring/topology.ts' {
  interface OwnTopology {
    /** Absent for a node that does not respond. */
    readonly balance?: BalanceStatus;
  }
}

export const balanceFeature: ServedFeature = {
  name: 'balance',
  needs: [],
  routes: LOAD_ROUTES,
  metrics: balanceMetrics,
  serve: ({ config }) => ({ nodeOptions: { isBalanced: config.balance === true } }),
  start(node) {
    const { label = null, isBalanced = false, maxOpenVolumes } = node.settings;
    const balancer = new Balancer({
      ...node.context,
      incarnation: node.incarnation,
      label,
      isEnabled: isBalanced,
      maxOpenVolumes,
      node: balancedNode(node, node.credentials),
    });
    node.features.balance = balancer;
    return {
      onArrival: (name, cause) => balancer.onArrival(name, cause),
      ownTopology: () => ({ balance: balancer.status }),
      stop: () => balancer.stop(),
    };
  },
};
