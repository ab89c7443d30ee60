/** Holds every compute node to the tokens, the backup and the encryption that its cluster has recorded. */
import { type ComputeNodeConfig, isSet } from '../../server/config.ts';
import type { ServedFeature } from '../../server/served-feature.ts';
import { ClusterProtections } from './cluster-protections.ts';
import type { ProtectionSettings } from './own-settings.ts';
import { type ProtectionsReport, protectionsReport } from './report.ts';
import type { OwnTokens } from './rules.ts';

declare module '../../node-feature.ts' {
  interface FeatureParts {
    protections: ClusterProtections;
  }
}

declare module '../../node-options.ts' {
  interface FeatureOptions {
    readonly protections?: ProtectionSettings;
  }
}

declare module '../../monitoring/topology.ts' {
  interface OwnTopology {
    /** What the operator must do, if the node does not give the cluster a protection that it has recorded. */
    readonly protectionProblem?: string;
  }
}

declare module '../../monitoring/status-reporter.ts' {
  interface FeatureStatus {
    /** What the cluster has recorded. Absent if the compute node runs the previous release. */
    readonly protections?: ProtectionsReport;
  }
}

export const protectionsFeature: ServedFeature = {
  name: 'protections',
  needs: ['backup'],
  extendedRoutes: {
    'GET /-/status': async ({ node }, next) => ({
      ...(await next()),
      protections: protectionsReport(node.features.protections.record),
    }),
  },
  serve: ({ config }) => ({
    nodeOptions: {
      protections: {
        tokens: tokensIn(config),
        overridden: config.overrideProtection,
        isRestart: config.isRestart === true,
      },
    },
  }),
  async prepare({ options, features, ...cluster }) {
    const { tempDirectory } = options.engineLimits;
    const protections = await ClusterProtections.settle({
      ...options,
      ...options.protections,
      ...cluster,
      tempDirectory,
    });
    features.protections = protections;
    return {
      options: protections.destination?.nodeOptions(options) ?? {},
      outdated: protections.outdated,
      problem: () => protections.problem,
      ownTopology: () => (protections.problem === null ? {} : { protectionProblem: protections.problem }),
      close: async () => {
        await protections.close();
        protections.destination?.close();
      },
    };
  },
};

function tokensIn({
  authToken,
  authKeys,
  tokenSigningKey,
  authAudience,
  authIssuer,
}: ComputeNodeConfig): OwnTokens | null {
  const areSigned = isSet(authKeys) || isSet(tokenSigningKey);
  if (!areSigned && !isSet(authToken)) return null;
  return { areSigned, audience: authAudience ?? '', issuer: authIssuer ?? '' };
}
