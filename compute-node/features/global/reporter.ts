/** Reports the global volumes in the status, and says which need an operator's attention or refuse writes. */
import { type Concern, lagConcerns } from '../../monitoring/concerns.ts';
import type { LiveStatus } from '../../monitoring/live-status.ts';
import type { StatusReporter } from '../../monitoring/status-reporter.ts';
import type { GlobalStatus } from './api.ts';
import type { GlobalDatabases } from './global-databases.ts';

export function regionsReporter(databases: GlobalDatabases): StatusReporter {
  return {
    ownTopology: () => {
      const { held } = databases;
      return held.length === 0 ? {} : { global: held };
    },
    narrowTopology: ({ global }, names) =>
      global ? { global: global.filter(({ name }) => names.has(name)) } : {},
    concerns: (_volumes, nodes) => nodes.flatMap(({ global = [] }) => global.flatMap(regionConcerns)),
    writeObstacle: (name) => regionObstacle(databases.heldStatus(name)),
  };
}

function regionConcerns(status: GlobalStatus): Concern[] {
  const { name } = status;
  return status.secondaries.flatMap(({ region, state, isBlocked, lagMs }): Concern[] => {
    if (isBlocked) return [{ name, kind: 'failing', text: `the --max-lag of region ${region} stops writes` }];
    if (state === 'stale' || state === 'disconnected')
      return [{ name, kind: 'unhealthy', text: `region ${region} is ${state}` }];
    return lagConcerns(name, `region ${region}`, lagMs);
  });
}

/** A secondary region forwards its writes, and learns of a stop only from its own lag. */
function regionObstacle(global: GlobalStatus | undefined): LiveStatus['obstacle'] {
  const late = global?.secondaries.find(
    ({ isBlocked, isMaxLagEnforced, state, lagMs, maxLagMs }) =>
      isBlocked ||
      (global.role === 'secondary' && isMaxLagEnforced && (state === 'stale' || lagMs > (maxLagMs ?? lagMs))),
  );
  if (late === undefined) return null;
  const why = `region '${late.region}' is unreachable or further behind than its --max-lag`;
  return { code: 'UNAVAILABLE', why, nextStep: 'Restore that region, or detach it with --force.' };
}
