/**
 * Verifies a deployment by replay. `beginReplay` clones blue at the point to which green has followed. The client runs
 * the migrations on that clone, and `verify` then compares it with green as it was at that point.
 *
 * Invariants
 * 1. From `beginReplay` until a comparison passes, the deployment's verification has not passed, so no switch begins.
 * 2. Meanwhile `verify` needs that replay. Only another replay or `follow` ends the requirement.
 */
import { ignoring } from '../../../src/base/errors.ts';
import type { LiveMember } from '../../../src/register/deployment.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import type { FinishedReplay } from './api.ts';
import type { Comparison, VerifyProgress } from './check/verify.ts';
import type { DeployContext } from './context.ts';
import type { FollowLoop } from './follow-loop.ts';
import { standbyNameOf, updateLive } from './members.ts';
import { AFTER_DIFFERENCES } from './plan/sql.ts';
import { withPoints } from './read-points.ts';
import { compareWithReplay, type ReplayComparison } from './replay/compare.ts';
import { notReady } from './status.ts';

/** The client drops the clone. The expiry removes that of a client which has died. */
const CLONE_LIFETIME_MS = 24 * 60 * 60 * 1_000;
const MAX_PROBLEMS = 20;

/** Creates the clone, and drops that of an unfinished replay. The caller holds the deployment's mutex. */
export async function beginReplay(
  context: DeployContext,
  { live, member }: { readonly live: OpenedVolume; readonly member: LiveMember },
  loop: FollowLoop,
  clone: string,
): Promise<void> {
  const { timelines, directory, clock } = context;
  const { name } = member;
  if (member.hasSwitched)
    throw notReady(
      `green has been live as '${name}', so it may hold values that no migration produces`,
      'Verify it without --migrations.',
    );
  const [lsn, green] = await loop.betweenSteps((_, cursor) =>
    Promise.all([cursor.lsn, timelines.resolve(loop.standbyName, null)]),
  );
  const earlier = member.verification?.replay;
  if (earlier !== undefined && (await directory.lookup(earlier.clone))?.volume === earlier.volume) {
    await timelines.drop(earlier.clone, { volume: earlier.volume }).catch(ignoring());
  }
  const { volume } = await timelines.clone({ name, pointInTime: { kind: 'lsn', lsn } }, clone, {
    expiresInMs: CLONE_LIFETIME_MS,
    purpose: 'replay',
  });
  await updateLive(context, live, {
    verification: {
      ...{ hasPassed: false, rows: 0, atMicros: clock.now().wallMicros },
      problem: 'the replay of the migrations has not finished',
      replay: { clone, volume, greenLsn: green.point.lsn, blueLsn: lsn },
    },
  });
}

/** Returns null if `verify` needs no replay. Rejects unless `finished` is the replay that the deployment awaits. */
export async function compareReplay(
  context: DeployContext,
  member: LiveMember,
  finished: FinishedReplay | null,
  { signal, onProgress }: { readonly signal: AbortSignal; onProgress(progress: VerifyProgress): void },
): Promise<ReplayComparison | null> {
  const { timelines } = context;
  const awaited = member.verification?.replay;
  const again = `Run \`tidemark deploy verify ${member.name} --migrations FOLDER\``;
  if (finished === null) {
    if (awaited === undefined) return null;
    throw notReady(
      `the last verification of '${member.name}' was by replay, and has not passed: ${member.verification?.problem}`,
      `${again}. To verify without a replay, repeat \`tidemark deploy follow\` with its options first.`,
    );
  }
  const clone = finished.clone === awaited?.clone ? await timelines.resolve(finished.clone, null) : null;
  if (awaited === undefined || clone?.named.volume !== awaited.volume)
    throw notReady('the deployment was changed during the replay', `${again} again.`);
  const green = await timelines.resolve(standbyNameOf(member), { kind: 'lsn', lsn: awaited.greenLsn });
  return withPoints(context, async (open) =>
    compareWithReplay(
      { replay: await open(clone), green: await open(green), signal },
      finished.uncompared,
      onProgress,
    ),
  );
}

/** Joins the comparison by maps and that by replay, which proves what the warnings of the first leave open. */
export function withReplay(byMaps: Comparison, byReplay: ReplayComparison | null): Comparison {
  if (byReplay === null) return byMaps;
  const problemCount = byMaps.problemCount + byReplay.problems.length;
  const problems = [...byReplay.problems, ...byMaps.problems].slice(0, MAX_PROBLEMS);
  const hasPassed = problemCount === 0;
  const nextStep = hasPassed ? null : AFTER_DIFFERENCES;
  return { ...byMaps, ...byReplay, hasPassed, problemCount, problems, warnings: [], nextStep };
}
