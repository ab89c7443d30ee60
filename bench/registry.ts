/** The suites of `npm run bench`. Only `quorum` is also in the package, as `tidemark bench`. */
import { TidemarkError } from '../src/base/errors.ts';
import { placed } from '../src/base/placed.ts';
import type { BenchFeature } from './feature.ts';
import type { Suite } from './suite.ts';
import { applications } from './suites/applications.ts';
import { bulk } from './suites/bulk.ts';
import { design } from './suites/design.ts';
import { failover } from './suites/failover.ts';
import { keyValue } from './suites/key-value.ts';
import { micro } from './suites/micro.ts';
import { overload } from './suites/overload.ts';
import { quorum } from './suites/quorum.ts';
import { readReplicas } from './suites/read-replicas.ts';
import { scan } from './suites/scan.ts';
import { select } from './suites/select.ts';
import { spread } from './suites/spread.ts';
import { start } from './suites/start.ts';
import { timeline } from './suites/timeline.ts';
import { tracker } from './suites/tracker.ts';
import { wakeUps } from './suites/wake-ups.ts';
import { writes } from './suites/writes.ts';
import { zones } from './suites/zones.ts';

const OWN_SUITES: readonly Suite[] = [
  quorum,
  zones,
  writes,
  wakeUps,
  overload,
  select,
  applications,
  tracker,
  scan,
  spread,
  bulk,
  timeline,
  design,
  failover,
  readReplicas,
  keyValue,
  start,
  micro,
];

/** Returns the core's suites and those of the features, in the order of the help. */
export function suitesWith(features: readonly BenchFeature[]): readonly Suite[] {
  return placed(
    OWN_SUITES,
    features.flatMap(({ suites }) => suites),
    ({ name }) => [name],
  );
}

export function suiteNamed(name: string, suites: readonly Suite[]): Suite {
  const suite = suites.find((each) => each.name === name);
  if (suite !== undefined) return suite;
  throw new TidemarkError('BAD_REQUEST', `there is no benchmark '${name}'`, {
    nextStep: `Choose from: ${suites.map((each) => each.name).join(', ')}.`,
  });
}
