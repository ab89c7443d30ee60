/** Lists the parts of the suite `commits` with their targets, which are relative to 0.6.0. */
import { CLIENTS } from '../tenants/tenant-cluster.ts';
import { failoverTurns, restartTurns, SECONDS } from './kills.ts';
import { type Part, upTo } from './part.ts';
import { COPIES, coldReadTurns, copiesTurns, takeoverTurns } from './probes.ts';
import { ZONE_DELAY_MS } from './side.ts';
import { bulkLoad, CPU, frozenZone, MEMORY, P50, P99, RATE, type Updates, updateTurns } from './updates.ts';

export const FAILOVER = 'kill/compute';
/** The lengths of turns, relative to --seconds. By default, a sustained turn lasts over a minute. */
const TURN = { short: 0.4, sustained: 12.2 };
const ALONE: Updates = { volumes: 1, clients: 1 };
const FEW: Updates = { volumes: 16, clients: 4 };
const PAUSING: Updates = { volumes: 16, clients: 4, pauseMs: 40 };
const USUAL = { clusters: 'direct', turnsPerRound: 1 } as const;
/** The ratio of two short turns' p99 varies by half, so their median needs more of them. */
const NOISY = { ...USUAL, turnsPerRound: 7 / 3 } as const;

function describe({ volumes, clients, pauseMs }: Updates): string {
  const who = clients === 1 ? 'one client updates' : `${clients} clients update`;
  const what = volumes === 1 ? 'one volume over WebSocket' : `${volumes} volumes over HTTP`;
  return `${who} ${what}${pauseMs === undefined ? '' : `, with pauses of up to ${pauseMs} ms`}`;
}

function short(name: string, updates: Updates, goals: Part['goals']): Part {
  return { ...NOISY, name, title: describe(updates), goals, prepare: updateTurns(updates, TURN.short) };
}

function distant(name: string, updates: Updates): Part {
  const title = `${describe(updates)}; zones are ${ZONE_DELAY_MS} ms apart`;
  return { ...short(name, updates, upTo(1.05, P50, P99)), title, clusters: 'distant' };
}

function sustained(name: string, volumes: number, turnsPerRound: number): Part {
  const updates = { volumes, clients: CLIENTS };
  return {
    ...USUAL,
    name,
    title: describe(updates),
    turnsPerRound,
    goals: [{ figure: RATE, is: 'at-least', wanted: 2 }, ...upTo(0.45, CPU), ...upTo(1.25, MEMORY)],
    prepare: updateTurns(updates, TURN.sustained),
  };
}

/** The clusters only grow, and the kills come last, because a new process is slow. `scale` reduces the volumes. */
export function allParts(scale: number): readonly Part[] {
  const [many, most] = [200 * scale, 1_000 * scale];
  return [
    short('one/busy', { volumes: 1, clients: 32 }, [{ figure: RATE, is: 'at-least', wanted: 1.05 }]),
    short('one/alone', ALONE, [
      ...upTo(0.9, P50),
      { figure: P50, of: 'highest ratio', is: 'at-most', wanted: 1 },
    ]),
    short('near/pausing', PAUSING, upTo(1.05, P50, P99)),
    {
      ...NOISY,
      name: 'frozen',
      title: `${describe(FEW)}, from the moment that a zone freezes`,
      goals: upTo(1.1, P99),
      prepare: updateTurns(FEW, TURN.short, frozenZone),
    },
    {
      ...USUAL,
      name: 'bulk',
      title: `${describe(FEW)}, while another volume commits 1 MB at a time`,
      goals: upTo(1.1, P99),
      prepare: updateTurns(FEW, TURN.short, bulkLoad),
    },
    {
      ...USUAL,
      name: 'reads',
      title: 'the first read of each page from storage, under write load',
      goals: upTo(1.25, P99),
      prepare: coldReadTurns,
    },
    {
      ...USUAL,
      name: 'copies',
      title: `from a writer's death until two busy nodes have the commit that they missed, or ${COPIES.limitMs / 1_000} s pass`,
      turnsPerRound: 2 / 3,
      goals: [{ figure: SECONDS, of: 'highest value', is: 'at-most', wanted: 5 }],
      prepare: copiesTurns,
    },
    {
      ...USUAL,
      name: 'takeover',
      title: 'control calls for the first commit on a closed volume',
      turnsPerRound: 1 / 3,
      goals: upTo(0.5, 'calls'),
      prepare: takeoverTurns,
    },
    sustained('many/200', many, 2 / 3),
    sustained('many/1000', most, 1 / 3),
    {
      ...USUAL,
      name: 'kill/storage',
      title: `from the start of a killed zone's process until it votes, with ${most} volumes`,
      turnsPerRound: 2 / 3,
      goals: upTo(1.25, SECONDS),
      prepare: restartTurns(most),
    },
    {
      ...USUAL,
      name: FAILOVER,
      title: `from the kill of a compute node until its ${most} volumes take writes`,
      turnsPerRound: 1 / 3,
      goals: upTo(0.6, SECONDS),
      prepare: failoverTurns(most),
    },
    distant('distant/alone', ALONE),
    distant('distant/few', FEW),
    distant('distant/pausing', PAUSING),
  ];
}
