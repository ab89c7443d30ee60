/** Words the answer of `bench quorum`: the latency, how it compares, and whether the figures can be trusted. */
import { clientsText, type Standing } from '../contest.ts';
import { FLOORS } from '../floor/service.ts';
import { metric } from '../report.ts';

/** A run is too noisy if a median latency that the summary quotes differs by more than this factor between rounds. */
const MOST_SPREAD = 1.3;
/** PostgreSQL's clients use a socket, so the summary quotes Tidemark's clients that do too. */
const OURS = 'WebSocket';
const POSTGRES = 'PostgreSQL';
const SYSTEMS: Readonly<Record<string, string>> = {
  [OURS]: 'Tidemark',
  [POSTGRES]: POSTGRES,
  [FLOORS.grpc]: 'the baseline',
};

export interface QuorumFindings {
  readonly standings: readonly Standing[];
  /** The round trip between zones in `standings`, or 0. */
  readonly zoneDelayMs: number;
  /** The further measurement with distant zones, or null if there was none. */
  readonly distant: { readonly zoneDelayMs: number; readonly standings: readonly Standing[] } | null;
  /** The contenders whose rate was still rising when the warm-up ended. */
  readonly unsteady: readonly string[];
  /** Whether other work was running when the suite began. */
  readonly wasBusy: boolean;
}

/** Returns three or four sentences, or one if Tidemark has no figure. */
export function quorumSummary(findings: QuorumFindings): string[] {
  const { standings, zoneDelayMs, distant, unsteady, wasBusy } = findings;
  const counts = standings.map(({ clients }) => clients);
  const [fewest, most] = [Math.min(...counts), Math.max(...counts)];
  const [ours, postgres, floor] = [OURS, POSTGRES, FLOORS.grpc].map((name) => find(standings, name, fewest));
  if (ours === undefined)
    return ['Too few commits finished in the measured time, so run again with more --seconds.'];
  const [oursBusy, postgresBusy] = [OURS, POSTGRES].map((name) =>
    most > fewest ? find(standings, name, most) : undefined,
  );
  const [oursFar, postgresFar] = [OURS, POSTGRES].map((name) => find(distant?.standings ?? [], name, 1));
  const quoted = [ours, postgres, floor, oursFar, postgresFar].filter((each) => each !== undefined);
  return [
    latencySentence(ours, oursBusy, zoneDelayMs),
    comparisonSentence(ours, postgres, floor, throughputClause(oursBusy, postgresBusy)),
    ...(distant === null || oursFar === undefined
      ? []
      : [distantSentence(oursFar, postgresFar, distant.zoneDelayMs)]),
    `${noiseClause(quoted, wasBusy)}${unsteadyClause(unsteady)}.`,
  ];
}

/** A contender that finished nothing in half of its rounds counts as absent. */
function find(standings: readonly Standing[], name: string, clients: number): Standing | undefined {
  return standings.find(
    (each) => each.contender === name && each.clients === clients && each.median.perSecond > 0,
  );
}

function latencySentence(ours: Standing, busy: Standing | undefined, zoneDelayMs: number): string {
  const zones = zoneDelayMs > 0 ? ` and zones ${zoneDelayMs} ms apart` : '';
  const rate =
    busy === undefined
      ? ''
      : `, and ${clientsText(busy.clients)} together commit ${metric(Math.round(busy.median.perSecond))} times a second`;
  return `With ${clientsText(ours.clients)} over WebSocket${zones}, the median commit takes ${msText(ours)}${rate}.`;
}

function comparisonSentence(
  ours: Standing,
  postgres: Standing | undefined,
  floor: Standing | undefined,
  throughput: string,
): string {
  const references = [
    ...(postgres === undefined ? [] : [`${timesText(ours, postgres)} PostgreSQL's (${msText(postgres)})`]),
    ...(floor === undefined ? [] : [`${timesText(ours, floor)} the gRPC baseline's (${msText(floor)})`]),
  ];
  if (references.length === 0) return 'No other system finished enough commits, so there is no comparison.';
  const rest = postgres === undefined ? '; PostgreSQL was not measured' : throughput;
  return `That latency is ${references.join(' and ')}${rest}.`;
}

function throughputClause(ours: Standing | undefined, postgres: Standing | undefined): string {
  if (ours === undefined || postgres === undefined) return '';
  const times = (ours.median.perSecond / postgres.median.perSecond).toFixed(1);
  return `, and the throughput is ${times} times PostgreSQL's`;
}

function distantSentence(ours: Standing, postgres: Standing | undefined, zoneDelayMs: number): string {
  const comparison =
    postgres === undefined
      ? ''
      : `, which is ${timesText(ours, postgres)} PostgreSQL's (${msText(postgres)})`;
  return `With zones ${zoneDelayMs} ms apart, as in production, one client's latency is ${msText(ours)}${comparison}.`;
}

function noiseClause(quoted: readonly Standing[], wasBusy: boolean): string {
  const stalled = quoted.some(({ rounds }) => rounds.some(({ operations }) => operations === 0));
  if (stalled) return 'The machine was too noisy to tell, because a whole round passed without a commit';
  if (quoted.some(({ rounds }) => rounds.length < 2))
    return 'A single round cannot show whether the machine was too noisy to tell';
  const spread = Math.max(
    ...quoted.map(({ rounds }) => {
      const medians = rounds.map(({ p50Ms }) => p50Ms);
      return Math.max(...medians) / Math.min(...medians);
    }),
  );
  const percent = Math.round((spread - 1) * 100);
  if (spread > MOST_SPREAD)
    return `The machine was too noisy to trust these figures, because one of these latencies changed by ${percent}% between rounds`;
  const agreement = `none of these latencies changed by more than ${percent}% between rounds`;
  return wasBusy
    ? `The machine was busy at the start, so an idle one may be faster, but ${agreement}`
    : `The machine was quiet enough to tell, because ${agreement}`;
}

function unsteadyClause(unsteady: readonly string[]): string {
  const systems = Object.entries(SYSTEMS).flatMap(([name, system]) =>
    unsteady.includes(name) ? system : [],
  );
  if (systems.length === 0) return '';
  const names = new Intl.ListFormat('en-GB').format(systems);
  return `; ${names} ${systems.length === 1 ? 'was' : 'were'} not steady after the warm-up, and may still get faster`;
}

function msText({ median }: Standing): string {
  return `${median.p50Ms.toFixed(2)} ms`;
}

function timesText(ours: Standing, other: Standing): string {
  return `${(ours.median.p50Ms / other.median.p50Ms).toFixed(1)} times`;
}
