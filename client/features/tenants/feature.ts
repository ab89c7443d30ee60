/** Stores an application's usage before it exits. */
import { flushBeforeExit } from './last-usage.ts';
import type { ClientFeature } from '../../feature.ts';

export const tenantsFeature: ClientFeature = {
  name: 'tenants',
  needs: [],
  attach: (node) => flushBeforeExit(node.features.tenants.usage),
};
