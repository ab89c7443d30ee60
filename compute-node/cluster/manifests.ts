/**
 * Builds the manifests that a takeover writes. All functions are pure.
 *
 * A new volume has an *origin run*: run 0, empty and already closed (first LSN 1, last LSN 0), which marks
 * the volume as never written. The first takeover opens that same run under its own epoch. Every later
 * takeover closes the head run and opens the next.
 *
 * Invariants
 * 1. A run opens at (the last LSN of the previous head) + LAL + 1. The previous writer never allocated past
 *    VDL + LAL, so no LSN is ever assigned twice, whatever ghosts a deposed writer left behind.
 * 2. An origin run opens at its own first LSN, because none of its LSNs was ever assigned.
 * 3. Time is monotonic across runs. A run opens later than the last commit timestamp known when the previous
 *    run closed, and its commits are later still. So every time maps to one run: the last one opened by then.
 * 4. If the log ends inside a span, the manifest that closes the run also continues from the state before the
 *    span. No committed manifest shows a part of that commit.
 */
import { assert } from '../../src/base/assert.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { type Epoch, compareEpochs } from '../../src/log/epoch.ts';
import {
  type Lsn,
  NO_LSN,
  type NodeId,
  type RunId,
  type VolumeId,
  toLsn,
  toPgIndex,
  toRunId,
} from '../../src/log/lsn.ts';
import { FIRST_CONFIG_VERSION, type ManifestValue, REGISTER_FORMAT } from '../../src/register/values.ts';
import { isSealed, lastStateOf, type Run, type RunParent } from '../../src/log/run.ts';
import { isInside } from '../../src/log/span.ts';
import { stampLeadMicros } from '../../src/timeline/clock-skew.ts';
import { closingTail, headRun, runById } from '../../src/timeline/visibility.ts';

/** The most that a takeover adds to timestamps that are ahead of the clock. It is a prime, and about 0.1 s. */
const OPENING_SPREAD_MICROS = 99_991;

const FIRST_LSN = toLsn(1);

/** Returns the initial manifest of a new volume. */
export function originManifest(fields: {
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly pgPages: number;
  readonly members: readonly NodeId[];
}): ManifestValue {
  const origin: Run = {
    id: toRunId(0),
    epoch: fields.epoch,
    firstLsn: FIRST_LSN,
    lastLsn: NO_LSN,
    parent: null,
    closingTails: [NO_LSN],
    openedAtMicros: 0,
    lastCommitTimeMicros: 0,
  };
  return {
    format: REGISTER_FORMAT,
    volume: fields.volume,
    epoch: fields.epoch,
    pageSizeBytes: PAGE_SIZE_BYTES,
    pgPages: fields.pgPages,
    pgs: [{ pg: toPgIndex(0), configVersion: FIRST_CONFIG_VERSION, members: fields.members, proposed: null }],
    inheritedPgs: 0,
    runs: [origin],
  };
}

/**
 * Returns the initial manifest of a clone. It has the parent's current PGs and members, and an origin run
 * that shows the branch point. The clone's LSNs continue from that point, so they ascend along a page's
 * history across all ancestors.
 */
export function cloneManifest(fields: {
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly parent: ManifestValue;
  readonly at: RunParent;
  /** The timestamp of the newest commit visible at the branch point. */
  readonly lastCommitTimeMicros: number;
}): ManifestValue {
  const { parent, at, volume, epoch, lastCommitTimeMicros } = fields;
  const pgs = parent.pgs.map(({ pg, members }) => ({
    pg,
    configVersion: FIRST_CONFIG_VERSION,
    members,
    proposed: null,
  }));
  const origin: Run = {
    id: toRunId(0),
    epoch,
    firstLsn: toLsn(at.lsn + 1),
    lastLsn: at.lsn,
    parent: at,
    closingTails: pgs.map(() => NO_LSN),
    openedAtMicros: 0,
    lastCommitTimeMicros,
  };
  const { pageSizeBytes, pgPages } = parent;
  return {
    format: REGISTER_FORMAT,
    volume,
    epoch,
    pageSizeBytes,
    pgPages,
    pgs,
    inheritedPgs: pgs.length,
    runs: [origin],
  };
}

/** Returns true if no run of this volume has ever been opened. */
export function isOrigin(manifest: ManifestValue): boolean {
  const head = headRun(manifest.runs);
  return manifest.runs.length === 1 && head.lastLsn !== null && head.lastLsn < head.firstLsn;
}

/** Returns tail(PG, head's first LSN − 1) for every PG, where each PG's chain in the head run begins. */
export function tailsBeforeHead(manifest: ManifestValue): readonly Lsn[] {
  const previous = manifest.runs.at(-2);
  return manifest.pgs.map(
    (config) => (previous === undefined ? null : closingTail(previous, config.pg)) ?? NO_LSN,
  );
}

/** The end of the log that a takeover recovered. */
interface FoundLog {
  readonly vdl: Lsn;
  readonly tails: readonly Lsn[];
  readonly lastCommitTimeMicros: number;
}

/** The parameters of the epoch that begins with the new manifest. */
export interface NewEpoch {
  readonly epoch: Epoch;
  readonly lal: number;
  /** The new writer's clock. */
  readonly wallMicros: number;
  /**
   * The backtrack target, a point on one of this volume's runs. If set, the new run continues from there
   * instead of from the end of the closed run. With `ifHeadIs`, it does so only if the closed run has that id.
   */
  readonly rewindTo: (Omit<RunParent, 'volume'> & { readonly ifHeadIs?: RunId }) | null;
  /** If set, the new run's opening lies above this LSN. The gap before it stays a multiple of LAL. */
  readonly openAboveLsn?: Lsn | undefined;
}

/**
 * Builds the manifest for step 5 of a takeover: closes the head run at the recovered VDL, and opens a new run
 * under the new epoch.
 */
export function nextManifest(before: ManifestValue, found: FoundLog, tenure: NewEpoch): ManifestValue {
  const { epoch, lal } = tenure;
  const head = headRun(before.runs);
  assert(
    compareEpochs(epoch, head.epoch) > 0,
    `a run of epoch ${head.epoch.number} cannot be followed by epoch ${epoch.number}`,
  );
  const lastStamp = Math.max(head.lastCommitTimeMicros, found.lastCommitTimeMicros);
  const openedAtMicros = openingTime(lastStamp, tenure);
  const opening = {
    epoch,
    lastLsn: null,
    closingTails: null,
    openedAtMicros,
    lastCommitTimeMicros: openedAtMicros,
  };
  if (isOrigin(before)) {
    assert(found.vdl === head.firstLsn - 1, `found VDL ${found.vdl} in a volume that was never written to`);
    return { ...before, epoch, runs: [{ ...head, ...opening }] };
  }
  assert(head.lastLsn === null, `the head run of volume ${before.volume} is closed`);
  assert(
    found.vdl >= head.firstLsn - 1,
    `VDL ${found.vdl} precedes the head run (first LSN ${head.firstLsn})`,
  );
  assert(found.tails.length === before.pgs.length, 'expected one tail per PG');
  const { span, ...kept } = before;
  const closed: Run = {
    ...head,
    lastLsn: found.vdl,
    ...(isInside(span, found.vdl) ? { lastCommitLsn: span.afterLsn } : {}),
    closingTails: found.tails,
    lastCommitTimeMicros: lastStamp,
  };
  const runs = before.runs.with(-1, closed);
  const rewindTo = (tenure.rewindTo?.ifHeadIs ?? head.id) === head.id ? tenure.rewindTo : null;
  const from =
    rewindTo === null ? { run: head.id, lsn: closed.lastCommitLsn ?? found.vdl } : onRun(runs, rewindTo);
  const opened: Run = {
    ...opening,
    id: toRunId(head.id + 1),
    firstLsn: toLsn(found.vdl + lal + 1),
    parent: { volume: before.volume, ...from },
  };
  const shortfall = (tenure.openAboveLsn ?? NO_LSN) + 2 - opened.firstLsn;
  const firstLsn = toLsn(opened.firstLsn + Math.max(0, Math.ceil(shortfall / lal)) * lal);
  return { ...kept, epoch, runs: [...runs, { ...opened, firstLsn }] };
}

/**
 * Change cursors, backups and other regions use timestamps to recognize a history, because disks that were rolled back
 * use LSNs again. A clock that is behind would give both histories the same timestamps, so the epoch's random part
 * then sets them apart.
 */
function openingTime(lastStamp: number, { epoch, wallMicros }: NewEpoch): number {
  if (stampLeadMicros(lastStamp, wallMicros) === 0) return Math.max(lastStamp + 1, wallMicros);
  let offset = 0;
  for (const char of epoch.writerId) offset = (offset * 131 + char.charCodeAt(0)) % OPENING_SPREAD_MICROS;
  return lastStamp + 1 + offset;
}

/** Returns the point under its run's current id. Throws CUT if the point is not on that run. */
function onRun(runs: readonly Run[], { run: id, lsn }: Omit<RunParent, 'volume'>): Omit<RunParent, 'volume'> {
  const run = runById(runs, id);
  const lastLsn = run === null ? null : lastStateOf(run);
  if (run !== null && lastLsn !== null && lsn >= run.firstLsn - 1 && (lsn <= lastLsn || isSealed(run)))
    return { run: run.id, lsn: Math.min(lsn, lastLsn) as Lsn };
  throw new TidemarkError('CUT', `LSN ${lsn} is not in run ${id}`, {
    nextStep: 'Specify a time, or the LSN of an existing commit.',
  });
}

/**
 * Returns true if `a` was written after `b`, judging only by content. It must have a later epoch or, within
 * one epoch (whose single writer only adds), more runs, more PGs, a newer membership or a later span.
 */
export function isNewerManifest(a: ManifestValue, b: ManifestValue): boolean {
  const byEpoch = compareEpochs(a.epoch, b.epoch);
  if (byEpoch !== 0) return byEpoch > 0;
  return (growth(a) - growth(b) || (a.span?.lastLsn ?? 0) - (b.span?.lastLsn ?? 0)) > 0;
}

/** Returns a number that increases with every change of the runs or PGs within one epoch. */
function growth(manifest: ManifestValue): number {
  return manifest.runs.length + manifest.pgs.reduce((sum, config) => sum + config.configVersion, 0);
}
