/**
 * Splits the histories of volumes with backtracks and clones into linear ones. An *era* is what a volume
 * shows between two changes of its timeline: runs that each continue from the end of the previous one. Time
 * only moves forward within an era, so every checker applies. An era starts with the writes on its path
 * through earlier eras, of the volume itself and of its ancestors.
 *
 * An era's history has its own transactions, and those of the volume whose position is unknown. From earlier
 * eras it has only the writes at or below the point where its path leaves them. Anything else that a read
 * shows was invented.
 */
import type { Lsn, VolumeId } from '../../src/log/lsn.ts';
import type { Run } from '../../src/log/run.ts';
import { type History, isWrite, type Transaction } from './history.ts';

export interface BranchingVolume {
  readonly volume: VolumeId;
  readonly runs: readonly Run[];
  readonly history: History;
}

export interface EraHistory {
  readonly volume: VolumeId;
  /** The era's first LSN is the one after this. */
  readonly from: Lsn;
  /** True if no era follows. Only then does the era have the history's final read. */
  readonly isLast: boolean;
  readonly history: History;
}

interface Era {
  /** The LSN before the era's first record. All LSNs up to the next era belong to it, including cut ones. */
  readonly from: number;
  readonly until: number;
  readonly runs: readonly Run[];
}

interface Stretch {
  readonly volume: VolumeId;
  readonly from: number;
  readonly through: number;
}

/** Omits eras without a successful transaction. */
export function splitByEra(volumes: readonly BranchingVolume[]): EraHistory[] {
  const byId = new Map(volumes.map((each) => [each.volume, { ...each, eras: erasOf(each) }]));
  const lookUp = (volume: VolumeId) => byId.get(volume);
  return [...byId.values()].flatMap(({ volume, history, eras }) =>
    eras.flatMap((era, index): EraHistory[] => {
      const isLast = index === eras.length - 1;
      const own = history.transactions.filter((transaction) => isOf(era, transaction));
      if (!own.some(({ outcome }) => outcome === 'ok')) return [];
      const before = pathBefore(volume, era, lookUp).flatMap((stretch) =>
        (lookUp(stretch.volume)?.history.transactions ?? []).filter((transaction) =>
          isOn(stretch, transaction),
        ),
      );
      const settledAt = isLast ? history.settledAt : Number.POSITIVE_INFINITY;
      return [
        {
          volume,
          from: era.from as Lsn,
          isLast,
          history: { ...history, transactions: [...before, ...own], settledAt },
        },
      ];
    }),
  );
}

function erasOf({ volume, runs }: BranchingVolume): Era[] {
  const starts: Run[][] = [];
  for (const [index, run] of runs.entries()) {
    const before = runs[index - 1];
    const goesOn =
      before !== undefined &&
      run.parent !== null &&
      run.parent.volume === volume &&
      run.parent.run === before.id &&
      run.parent.lsn === (before.lastCommitLsn ?? before.lastLsn);
    if (goesOn) starts.at(-1)?.push(run);
    else starts.push([run]);
  }
  return starts.map((own, index) => ({
    from: (own[0] as Run).firstLsn - 1,
    until: (starts[index + 1]?.[0]?.firstLsn ?? Number.POSITIVE_INFINITY) - 1,
    runs: own,
  }));
}

/** Returns the ranges of earlier eras that this era shows. */
function pathBefore(
  volume: VolumeId,
  { runs }: Era,
  lookUp: (volume: VolumeId) => { readonly eras: readonly Era[] } | undefined,
): Stretch[] {
  const path: Stretch[] = [];
  let parent = runs[0]?.parent ?? null;
  while (parent !== null) {
    const { volume: of, run: id, lsn } = parent;
    const era = lookUp(of)?.eras.find((candidate) => candidate.runs.some((run) => run.id === id));
    if (era === undefined)
      throw new Error(`${volume} goes on from run ${id} of ${of}, of which nothing is known`);
    path.push({ volume: of, from: era.from, through: lsn });
    parent = era.runs[0]?.parent ?? null;
  }
  return path;
}

/** True if the transaction ran in this era, or if its LSN is unknown. */
function isOf({ from, until }: Era, { lsn }: Transaction): boolean {
  return lsn === null || (lsn >= from && lsn < until);
}

function isOn({ from, through }: Stretch, { lsn, operations }: Transaction): boolean {
  return lsn !== null && lsn > from && lsn <= through && operations.some(isWrite);
}
