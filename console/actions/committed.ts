/** Reports the commits of an action in the console, and offers to show or undo exactly their changes. */
import { admin, type MergeJson } from '../api/admin.ts';
import { ApiError, committing } from '../api/request.ts';
import { openAction } from '../state/actions.ts';
import { dismissTopic, type Notice, notify, notifyFailure, withdrawActions } from '../state/notices.ts';
import { reloadData } from '../state/revision.ts';
import { currentRights } from '../state/rights.ts';
import { startWork } from '../state/work.ts';
import { type KnownVolume, offer } from './offers.ts';
import { newIdsText } from './row-keys.ts';

/** The first and last LSN of commits that have no other commit between them. */
type Range = readonly [number, number];

/** `commits` has one LSN or several, oldest first. It is null if nothing had to be written. */
export function notifyCommit(
  volume: KnownVolume,
  text: string,
  commits: number | readonly number[] | null,
): void {
  reloadData();
  withdrawActions();
  dismissTopic(refusedUndoIn(volume.name));
  const lsns = [commits ?? []].flat();
  notify(text, lsns.length === 0 ? [] : offer(volume, actionsFor(volume, lsns)));
}

/** The topic of "Nothing was undone", which the volume's next commit outdates. */
const refusedUndoIn = (volume: string): string => `refused undo ${volume}`;

function actionsFor(known: KnownVolume, lsns: readonly number[]): Notice['actions'] {
  const volume = known.name;
  const show = (): void =>
    void startWork(`changes ${volume}`, { title: 'Finding the commits', knowsOutcome: true }, async () =>
      openAction({ kind: 'commits', volume, ranges: await rangesOf(volume, lsns) }),
    );
  return [
    { label: 'What changed', run: show },
    ...(currentRights().has('branch', volume) ? [{ label: 'Undo', run: () => void undo(known, lsns) }] : []),
  ];
}

/** Returns the points in time just before and at the commit, or around the commits from `firstLsn` on. */
export function pointsAround(volume: string, lsn: number, firstLsn = lsn): readonly [string, string] {
  return [`${volume}@lsn:${firstLsn - 1}`, `${volume}@lsn:${lsn}`];
}

const MAX_LISTED = 500;

/** Joins the commits that the volume's history shows to be neighbours. */
async function rangesOf(volume: string, lsns: readonly number[]): Promise<readonly Range[]> {
  const previous = new Map<number, number>();
  const ranges: Range[] = [];
  let last = lsns.at(-1)!;
  for (let i = lsns.length - 1; i >= 0; i--) {
    const lsn = lsns[i]!;
    if (i > 0 && !previous.has(lsn)) {
      const { commits } = await admin.commits(volume, lsn + 1, Math.min(i + 1, MAX_LISTED));
      for (const [at, older] of commits.slice(1).entries()) previous.set(commits[at]!.lsn, older.lsn);
    }
    if (i > 0 && previous.get(lsn) === lsns[i - 1]) continue;
    ranges.unshift([lsn, last]);
    last = lsns[i - 1]!;
  }
  return ranges;
}

/**
 * Reverts these commits and keeps all others. Each range is reverted atomically, the newest first, and the
 * notice says how far that got. With the policy `ours`, rows that have changed again are kept.
 */
async function undo(
  known: KnownVolume,
  lsns: readonly number[],
  policy: 'abort' | 'ours' = 'abort',
  newIds = false,
): Promise<void> {
  const volume = known.name;
  const expect = { volume: known.id ?? '' };
  await startWork(`undo ${volume} ${lsns.at(-1)}`, { title: 'Undoing', knowsOutcome: true }, async () => {
    const made: number[] = [];
    const kept: MergeJson[] = [];
    const renumbered: MergeJson[] = [];
    let left = lsns;
    let refused: MergeJson | null = null;
    try {
      for (const [firstLsn, lsn] of (await rangesOf(volume, lsns)).toReversed()) {
        const outcome = await committing(admin.undo({ volume, lsn, firstLsn, policy, newIds, expect }));
        if (outcome.unsettled > 0) {
          refused = outcome;
          throw new Error(`${rowsOf([outcome])} changed again since`);
        }
        if (outcome.conflictCount > 0) kept.push(outcome);
        if (outcome.newIds?.length) renumbered.push(outcome);
        if (outcome.lsn !== null) made.push(outcome.lsn);
        left = left.filter((other) => other < firstLsn);
      }
    } catch (error) {
      reloadData();
      const isUnknown = error instanceof ApiError && error.code === 'OUTCOME_UNKNOWN';
      const count = lsns.length - left.length;
      const rest = `${left.length === 1 ? 'the first commit' : `the first ${left.length} commits`} (lsn:${left.at(-1)}${left.length === 1 ? '' : ' and before'})`;
      const title =
        count > 0
          ? `Undid the last ${count} of ${lsns.length} commits, but ${isUnknown ? 'perhaps ' : ''}not ${rest}`
          : isUnknown
            ? 'Undo'
            : 'Nothing was undone';
      const mayKeep = policy === 'abort' && refused?.conflicts.some(({ kind }) => kind !== 'foreign-key');
      const mayRenumber = !newIds && (refused?.takenIds ?? 0) > 0;
      return notifyFailure(
        isMergeRefusal(error) ? { message: error.message, nextStep: BY_HAND } : error,
        title,
        offer(known, [
          ...actionsFor(known, left).map((action) =>
            count > 0 ? { ...action, label: OF_REST[action.label]! } : action,
          ),
          ...(mayKeep
            ? [{ label: 'Undo the other rows', run: () => void undo(known, left, 'ours', newIds) }]
            : []),
          ...(mayRenumber
            ? [{ label: 'Undo with new ids', run: () => void undo(known, left, policy, true) }]
            : []),
        ]),
        count === 0 && !isUnknown ? refusedUndoIn(volume) : undefined,
      );
    }
    const done = made.length === 0 ? 'Nothing is left to undo' : 'Undone';
    notifyCommit(
      known,
      (kept.length === 0 ? done : `${done}, except that ${rowsOf(kept)} changed again`) +
        renumbered.map(newIdsText).join(''),
      made,
    );
  });
}

const BY_HAND = 'reverse it in SQL, or backtrack the whole volume in History';
const OF_REST: Readonly<Record<string, string>> = { 'What changed': 'What is left', Undo: 'Undo the rest' };
const MAX_NAMED = 3;

const isMergeRefusal = (error: unknown): error is ApiError =>
  error instanceof ApiError && error.code === 'MERGE_CONFLICT';

/** Names the rows that conflict, as the subject of "has" or "have". */
function rowsOf(outcomes: readonly MergeJson[]): string {
  const count = outcomes.reduce((sum, { conflictCount }) => sum + conflictCount, 0);
  const named = outcomes
    .flatMap(({ conflicts }) => conflicts)
    .slice(0, MAX_NAMED)
    .map(({ table, keyColumns, key, parent }) => {
      const values = keyColumns.map((name, i) => `${name} = ${keyText(key[i] ?? null)}`).join(', ');
      const row = table === null ? 'a foreign key' : `${table} (${values})`;
      return parent === undefined ? row : `${row}, which refers to ${parent},`;
    });
  const more = count > named.length ? ` and ${count - named.length} more` : '';
  return count === 1 ? `the row ${named[0]} has` : `the rows ${named.join(', ')}${more} have`;
}

function keyText(value: MergeJson['conflicts'][number]['key'][number]): string {
  if (typeof value === 'string') return `'${value.slice(0, 100)}'`;
  if (value === null || typeof value === 'number') return String(value ?? 'NULL');
  return 'integer' in value ? value.integer : 'real' in value ? value.real : 'a blob';
}
