/** The suites of `npm run bench`. Only `quorum` is also in the package, as `tidemark bench`. */
import { TidemarkError } from '../src/base/errors.ts';
import type { Suite } from './suite.ts';
import { analytics } from './suites/analytics.ts';
import { applications } from './suites/applications.ts';
import { backup } from './suites/backup.ts';
import { bulk } from './suites/bulk.ts';
import { changes } from './suites/changes.ts';
import { deploy } from './suites/deploy.ts';
import { embeddedReplicas } from './suites/embedded-replicas.ts';
import { failover } from './suites/failover.ts';
import { keyValue } from './suites/key-value.ts';
import { micro } from './suites/micro.ts';
import { migrate } from './suites/migrate.ts';
import { overload } from './suites/overload.ts';
import { proxy } from './suites/proxy.ts';
import { quorum } from './suites/quorum.ts';
import { readReplicas } from './suites/read-replicas.ts';
import { regions } from './suites/regions.ts';
import { scan } from './suites/scan.ts';
import { select } from './suites/select.ts';
import { spread } from './suites/spread.ts';
import { start } from './suites/start.ts';
import { timeline } from './suites/timeline.ts';
import { tracker } from './suites/tracker.ts';
import { vectors } from './suites/vectors.ts';
import { writers } from './suites/writers.ts';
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
