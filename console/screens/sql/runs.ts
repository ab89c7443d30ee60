/** Starts runs, and keeps the last one of each volume while the user visits other screens. */
import { timelineStatementKind } from '../../../compute-node/timelines/sql/find.ts';
import { notifyCommit } from '../../actions/committed.ts';
import { identify } from '../../actions/offers.ts';
import { refreshVolumes } from '../../state/cluster.ts';
import { notifyEnd, notifyFailure, withdrawActions } from '../../state/notices.ts';
import { type Place, place, source } from '../../state/place.ts';
import { reloadData } from '../../state/revision.ts';
import { currentRights } from '../../state/rights.ts';
import { Store } from '../../state/store.ts';
import { ownerOf, session } from '../../state/session.ts';
import { startWork } from '../../state/work.ts';
import { type Outcome, onlyReads, run } from './run.ts';
import { remember } from './statement-history.ts';
import type { Choice } from './statements.ts';
import { effectsOf, endOf, writtenRows } from './summary.ts';

export interface Ran {
  /** VOLUME or VOLUME@WHEN. */
  readonly from: string;
  readonly sql: string;
  readonly part: string | null;
  readonly outcome: Outcome;
  /** What the run left in the database. */
  readonly effects: readonly string[];
}

/** By `runKey`. */
export const lastRuns = new Store<ReadonlyMap<string, Ran>>(new Map());

export const runKey = (volume: string): string => `sql ${volume} ${ownerOf()}`;

const textOf = ({ pieces }: Choice): string => pieces.map(({ sql }) => sql).join('\n');

// The results go when their owner signs out.
session.subscribe(() => session.value.kind === 'closed' && lastRuns.set(new Map()));

export function startRun(here: Place, choice: Choice): Promise<boolean> {
  const { volume } = here;
  const { pieces, part } = choice;
  const [key, from, sql] = [runKey(volume), source(here), textOf(choice)];
  const title = `Running SQL on ${from}`;
  return startWork(key, { title, canStop: true, knowsOutcome: true }, async (job) => {
    const isWrite = !pieces.every((piece) => onlyReads(piece.sql));
    remember(sql);
    if (isWrite) withdrawActions();
    const mayWrite = from === volume && currentRights().has('write', volume);
    const known = isWrite && mayWrite ? await identify(volume) : { name: volume, id: null };
    const outcome = await run(from, pieces, mayWrite, job);
    const { commits, error } = outcome;
    // A statement about volumes has an effect, but no commit.
    const effects = effectsOf(outcome, isWrite && !pieces.some(({ sql }) => timelineStatementKind(sql)));
    lastRuns.set(new Map(lastRuns.value).set(key, { from, sql, part, outcome, effects }));
    if (key !== runKey(volume)) return;
    const end = endOf(outcome);
    if (isWrite) void refreshVolumes();
    if (commits.length > 0) {
      const rows = writtenRows(outcome);
      const written = rows === null ? 'Written' : `Written: ${rows}`;
      const text = commits.length === 1 ? written : `${written} in ${commits.length} commits`;
      notifyCommit(known, end === null ? text : `${text}. ${end}`, commits);
    } else if (isWrite) reloadData();
    if (place.value.screen === 'sql' && source(place.value) === from) return;
    const told = [`SQL on ${from}`, ...(end === null ? [] : [end]), ...effects].join('. ');
    if (error?.name === 'AbortError') notifyEnd(`${told}. Stopped`);
    else if (error !== null) notifyFailure(error, told);
    else if (commits.length === 0) notifyEnd(`${told}. The result is on the SQL screen`);
  });
}
