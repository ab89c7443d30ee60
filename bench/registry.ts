/** The suites of `npm run bench`. Only `quorum` is also in the package, as `tidemark bench`. */
import { TidemarkError } from '../src/base/errors.ts';
import type { Suite } from './suite.ts';
import { analytics } from './features/analytics/analytics.ts';
import { applications } from './suites/applications.ts';
import { backup } from './features/backup/backup.ts';
import { bulk } from './suites/bulk.ts';
import { changes } from './features/changes/changes.ts';
import { deploy } from './features/deploy/deploy.ts';
import { embeddedReplicas } from './features/embedded-replicas/embedded-replicas.ts';
import { failover } from './suites/failover.ts';
import { keyValue } from './suites/key-value.ts';
import { micro } from './suites/micro.ts';
import { migrate } from './features/migrate/migrate.ts';
import { overload } from './suites/overload.ts';
import { proxy } from './features/proxy/proxy.ts';
import { quorum } from './suites/quorum.ts';
import { readReplicas } from './suites/read-replicas.ts';
import { regions } from './features/global/regions.ts';
import { scan } from './suites/scan.ts';
import { select } from './suites/select.ts';
import { spread } from './suites/spread.ts';
import { start } from './suites/start.ts';
import { timeline } from './suites/timeline.ts';
import { tracker } from './suites/tracker.ts';
import { vectors } from './features/vectors/vectors.ts';
import { writers } from './features/concurrent/writers.ts';
import { writes } from './suites/writes.ts';
import { zones } from './suites/zones.ts';

export const SUITES: readonly Suite[] = [
  quorum,
  zones,
  writes,
  overload,
  select,
  applications,
  tracker,
  writers,
  scan,
  spread,
  bulk,
  timeline,
  backup,
  failover,
  proxy,
  readReplicas,
  regions,
  changes,
  migrate,
  deploy,
  embeddedReplicas,
  vectors,
  analytics,
  keyValue,
  start,
  micro,
];

export function suiteNamed(name: string): Suite {
  const suite = SUITES.find((each) => each.name === name);
  if (suite !== undefined) return suite;
  throw new TidemarkError('BAD_REQUEST', `there is no benchmark '${name}'`, {
    nextStep: `Choose from: ${SUITES.map((each) => each.name).join(', ')}.`,
  });
}
