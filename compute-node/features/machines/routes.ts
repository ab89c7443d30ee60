/** The admin routes that list and restart machines, and their part of the status. */
import type { AdminFeature } from '../../server/admin/route-table.ts';
import { route } from '../../server/admin/route.ts';
import { withMachines } from './findings.ts';

export const MACHINE_ROUTES = {
  'GET /-/machines': route({
    what: 'lists the machines of `tidemark init` and `join`',
    need: { cluster: 'read' },
    handle: ({ node }) => node.features.machines.report(),
  }),
  'POST /-/machines/NAME/restart': route({
    what: 'restarts a machine, if all others are well',
    need: { cluster: 'admin' },
    handle: async ({ node, name }) => {
      await node.features.machines.restart(name);
      return { machine: name };
    },
  }),
};

export const STATUS_WITH_MACHINES: AdminFeature['extendedRoutes'] = {
  'GET /-/status': async ({ node: { features } }, next) => {
    const [report, machines] = await Promise.all([next(), features.machines.recent()]);
    if (machines === null) return report;
    const store = features.protections.record.backup?.url;
    return { ...report, machines, findings: withMachines(report.findings ?? [], machines, store) };
  },
};
