/** Links a compute node to the agent of its machine, which `tidemark serve` runs. */
import type { MachinesReport } from '../../../src/messages/machines.ts';
import type { ServedFeature } from '../../server/served-feature.ts';
import { MachineLink } from './machine-link.ts';
import { MACHINE_ROUTES, STATUS_WITH_MACHINES } from './routes.ts';

declare module '../../node-feature.ts' {
  interface FeatureParts {
    machines: MachineLink;
  }
}

declare module '../../node-options.ts' {
  interface FeatureOptions {
    /** The URL of the agent of the node's machine, if `tidemark serve` has started it. */
    readonly machineAgent?: string | undefined;
  }
}

declare module '../../server/config.ts' {
  interface FeatureConfig {
    /** The URL of the agent of the node's machine, if `tidemark serve` has started it. */
    readonly machineAgent?: string | undefined;
  }
}

declare module '../../server/admin/api.ts' {
  interface FeatureRoutes extends Readonly<typeof MACHINE_ROUTES> {}
}

declare module '../../monitoring/status-reporter.ts' {
  interface FeatureStatus {
    /** Present if the compute node runs on a machine of `tidemark init` or `join`. */
    readonly machines?: MachinesReport;
  }
}

export const machinesFeature: ServedFeature = {
  name: 'machines',
  needs: ['protections'],
  routes: MACHINE_ROUTES,
  extendedRoutes: STATUS_WITH_MACHINES,
  serve: ({ config: { machineAgent } }) => ({ nodeOptions: { machineAgent } }),
  start({ settings: { machineAgent, tls = null }, features }) {
    features.machines = new MachineLink(machineAgent, tls);
    return { isOnMachine: machineAgent !== undefined };
  },
};
