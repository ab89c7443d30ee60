/** Reverts commits of a volume and keeps all later ones: a merge from the state before them, based on the state after. */
import { openingOf, runsAround } from '../../../../src/backup/states.ts';
import { badRequest, isTidemarkError, type TidemarkError } from '../../../../src/base/errors.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import type { Comparer } from '../comparer.ts';
import { Lineage } from '../../../timelines/changed-pages/lineage.ts';
import { requireSeenVolume } from '../seen.ts';
import { type MergeRequest, merge } from './merge.ts';
import { sees } from './merged-states.ts';
import type { MergeOutcome } from './outcome.ts';

export interface UndoRequest extends Omit<MergeRequest, 'from' | 'into' | 'base'> {
  readonly volume: string;
  readonly lsn: number;
  /** If set, every commit from this one through `lsn` is reverted. */
  readonly firstLsn?: number | undefined;
}

export async function undo(differences: Comparer, request: UndoRequest): Promise<MergeOutcome> {
  const { volume, expect } = request;
  if (expect !== undefined) requireSeenVolume(volume, (await differences.resolve(volume)).point, expect);
  return merge(differences, {
    ...request,
    ...(await undoPoints(differences, request)),
    into: volume,
    // The commit says which state is the source.
    expect: expect && { ...expect, from: undefined },
  });
}

/** Rejects with BAD_REQUEST unless the LSNs are commits that the volume has now. */
export async function undoPoints(
  differences: Pick<Comparer, 'context' | 'resolve'>,
  { volume, lsn, firstLsn = lsn }: Pick<UndoRequest, 'volume' | 'lsn' | 'firstLsn'>,
): Promise<Pick<MergeRequest, 'from' | 'base'>> {
  const list = `\`tidemark log ${volume}\` lists the commits.`;
  const refusal = (message: string, nextStep = list): TidemarkError => badRequest(message, { nextStep });
  if (volume.includes('@'))
    throw refusal(`'${volume}' is a point in time`, 'Name the volume, and then the LSN.');
  if (firstLsn > lsn) throw refusal(`the first LSN, ${firstLsn}, comes after the last, ${lsn}`);
  const path = await new Lineage(differences.context.directory).pathOf(await differences.resolve(volume));
  for (const wanted of new Set([lsn, firstLsn])) {
    const noCommit = `LSN ${wanted} is no commit of '${volume}'`;
    const { point, manifest } = await differences
      .resolve(`${volume}@lsn:${wanted}`)
      .catch((error: unknown) => {
        const isUnused = (['IN_FUTURE', 'CUT', 'BEFORE_CREATION'] as const).some((code) =>
          isTidemarkError(error, code),
        );
        throw isUnused ? refusal(noCommit) : error;
      });
    const { run } = runsAround(manifest.runs, wanted as Lsn);
    if (point.lsn !== wanted || run === undefined) throw refusal(noCommit);
    if (openingOf(run).lsn === wanted)
      throw refusal(noCommit, `${list} To reverse a backtrack, run \`tidemark backtrack\` again.`);
    if (!sees(path, point))
      throw refusal(
        `a backtrack or a deployment has taken commit ${wanted} out of the history of '${volume}'`,
        'If its changes are still there, get the old rows back with `tidemark restore-rows`.',
      );
  }
  return { from: `${volume}@lsn:${firstLsn - 1}`, base: `${volume}@lsn:${lsn}` };
}
