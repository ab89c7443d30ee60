/**
 * Which read point a moment names, asked of whoever knows (the rules: src/timeline/resolve-moment.ts).
 *
 * 1. Open here: this writer knows how far the volume is durable, once it has confirmed that it still is the
 *    writer.
 * 2. Not open here: snapshots and everything in closed runs follow from the registers; nobody is disturbed.
 * 3. What lies in the open run is asked of the compute node that holds the volume.
 * 4. When nobody holds it, it is taken over first: a crashed writer's last commits may have been reported to
 *    nobody.
 */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { Lsn, PgIndex, VolumeId } from '../../../src/log/lsn.ts';
import {
  type ManifestValue,
  REGISTER_FORMAT,
  type RetentionValue,
  type SkewedSpan,
} from '../../../src/register/values.ts';
import { clockBehindError, skewedTimeError, stampLeadMicros } from '../../../src/timeline/clock-skew.ts';
import { isKept } from '../../../src/timeline/kept.ts';
import type { Moment } from '../../../src/timeline/moment.ts';
import {
  type AgoFrom,
  ANY_TIME,
  floorPoint,
  foundPoint,
  type KnownHistory,
  type MomentPlan,
  planMoment,
  requireKept,
  timeAgo,
} from '../../../src/timeline/resolve-moment.ts';
import type { ReadPoint } from '../../../src/log/run.ts';
import { closingTail, headRun, runById } from '../../../src/timeline/visibility.ts';
import type { NamedVolume } from '../../cluster/io/directory.ts';
import { type FoundCommit, type CommitBounds, findCommit, stateAt } from '../../log/read/io/find-commit.ts';
import { isOrigin } from '../../cluster/manifests.ts';
import type { OpenedVolume } from '../registry.ts';
import { MOVED_OR_UNAVAILABLE, whileMoving } from '../../cluster/io/while-moving.ts';
import type { ResolvedMoment } from './api.ts';
import type { TimelineContext } from './context.ts';
import type { ToldMoment } from './holder-access.ts';
import { droppedMeanwhile } from './pins.ts';
import { readManifest, readRetention } from './volume-registers.ts';

/** A moment with what its volume's registers said when it was resolved. */
export interface ResolvedPoint extends ResolvedMoment {
  readonly named: NamedVolume;
  readonly manifest: ManifestValue;
  readonly retention: RetentionValue;
  /** By PG: with this SCL a segment holds all that the point needs. */
  readonly requiredScls: readonly Lsn[];
}

/** A volume as known at one time. */
export interface KnownVolume {
  readonly named: NamedVolume;
  readonly manifest: ManifestValue;
  readonly retention: RetentionValue;
  readonly history: KnownHistory;
  readonly tailOf: (pg: PgIndex, at: Lsn) => Lsn;
  /** Of the open run, when that is known without asking. */
  readonly newest: FoundCommit | null;
}

type Find = Extract<MomentPlan, { kind: 'find' }>;

export class MomentResolver {
  readonly #context: TimelineContext;
  readonly #spansOf: (volume: VolumeId) => Promise<readonly SkewedSpan[]>;

  constructor(
    context: TimelineContext,
    spansOf = (volume: VolumeId) => context.directory.skewedSpans.read(volume),
  ) {
    this.#spansOf = spansOf;
    this.#context = context;
  }

  /** `moment` null: now. Rejects as Timelines.resolve does. */
  async resolve(name: string, moment: Moment | null, agoFrom: AgoFrom = 'instant'): Promise<ResolvedPoint> {
    return whileMoving(this.#context, MOVED_OR_UNAVAILABLE, async () => {
      const opening = this.#context.volumes.peek(name);
      if (opening !== null) return this.#fromWriter(await opening, moment, agoFrom);
      return this.#fromRegisters(name, moment, agoFrom);
    });
  }

  /** For other compute nodes: only what this one has open. */
  async resolveHeld(name: string, moment: Moment | null, agoFrom: AgoFrom): Promise<ToldMoment> {
    const opening = this.#context.volumes.peek(name);
    if (opening === null) {
      throw new TidemarkError('UNAVAILABLE', `volume '${name}' is not open on this compute node any more`, {
        nextStep: 'Try again: whoever has it now is asked.',
      });
    }
    const opened = await opening;
    const { point, committedAtMicros, requiredScls } = await this.#fromWriter(opened, moment, agoFrom);
    // Whoever asks may branch off there, and this writer be gone by then.
    await opened.log.past.announce();
    return { ...point, committedAtMicros, requiredScls };
  }

  /** As the registers say. */
  async known(name: string): Promise<KnownVolume> {
    return this.#knownOfRegisters(await this.#context.volumes.lookup(name), 0);
  }

  /** Stamp of the oldest moment that is kept; null when it is not known. */
  floorStamp(known: KnownVolume): Promise<number | null> {
    return this.stampOf(known, floorPoint(known.history)).catch(() => null);
  }

  /** Stamp of the newest commit that the point shows; null when there is none in its own volume. */
  async stampOf(known: Pick<KnownVolume, 'manifest' | 'tailOf'>, point: ReadPoint): Promise<number | null> {
    const { runs, volume } = known.manifest;
    let limit = point.lsn;
    for (let run = runById(runs, point.run); run !== null; ) {
      const throughLsn = Math.min(limit, run.lastLsn ?? limit) as Lsn;
      if (throughLsn >= run.firstLsn) {
        const bounds = { run: run.id, throughLsn, throughMicros: ANY_TIME };
        const commit = await this.#find(known, bounds);
        if (commit !== null) return commit.micros;
      }
      if (run.parent === null || run.parent.volume !== volume) return null;
      limit = run.parent.lsn;
      run = runById(runs, run.parent.run);
    }
    return null;
  }

  async #fromWriter(
    { name, log }: OpenedVolume,
    moment: Moment | null,
    agoFrom: AgoFrom,
  ): Promise<ResolvedPoint> {
    const { clock, volumes } = this.#context;
    const { registers } = log.past;
    const reading = this.#retention({
      format: REGISTER_FORMAT,
      name,
      volume: log.volume,
      registerMembers: registers.members,
      registerGeneration: registers.generation,
    });
    // A name that leads elsewhere says more.
    reading.catch(() => undefined);
    const [named] = await Promise.all([volumes.lookup(name), log.confirmReadable()]);
    if (named.volume !== log.volume) {
      throw new TidemarkError('VOLUME_DROPPED', `volume '${name}' was dropped and made anew`, {
        nextStep: 'Try again.',
      });
    }
    const retention = await reading;
    const { manifest, lastCommitMicros } = log.past;
    const lsn = log.headLsn;
    const known: KnownVolume = {
      named,
      manifest,
      retention,
      tailOf: (pg, at) => log.past.requiredScl(pg, at),
      newest: lsn < headRun(manifest.runs).firstLsn ? null : { lsn, micros: lastCommitMicros },
      history: {
        name,
        volume: log.volume,
        runs: manifest.runs,
        retention,
        durableLsn: log.vdl,
        isNewest: true,
        nowMicros: Math.max(clock.now().wallMicros, lastCommitMicros),
      },
    };
    await this.#requireRightClock(known, moment, agoFrom);
    const plan = planMoment(known.history, moment, agoFrom);
    if (plan.kind === 'find' && log.headLsn > log.vdl && (await this.#mayGrow(known, plan))) {
      await log.whenDurable(log.headLsn).catch((error: unknown) => {
        throw asUnsettled(name, error);
      });
      const history = { ...known.history, durableLsn: log.vdl };
      return this.#settle({ ...known, history }, planMoment(history, moment, agoFrom));
    }
    return this.#settle(known, plan);
  }

  async #fromRegisters(name: string, moment: Moment | null, agoFrom: AgoFrom): Promise<ResolvedPoint> {
    const { clock, holders, volumes } = this.#context;
    const named = await volumes.lookup(name);
    const known = await this.#knownOfRegisters(named, clock.now().wallMicros);
    await this.#requireRightClock(known, moment, agoFrom);
    const plan = planMoment(known.history, moment, agoFrom);
    // Before the first opening there are no segments, and whatever stands on this point would wait for them.
    if (plan.kind !== 'unknown' && !isOrigin(known.manifest)) return this.#settle(known, plan);
    const holder = await volumes.holder(named);
    if (holder === null) return this.#fromWriter(await volumes.get(name), moment, agoFrom);
    return this.#asTold(named, await holders.resolve(holder, name, moment, agoFrom));
  }

  /** Rejects CLOCK_SKEW where a time may name another state than clients saw then. */
  async #requireRightClock(known: KnownVolume, moment: Moment | null, agoFrom: AgoFrom): Promise<void> {
    if (moment?.kind !== 'time' && moment?.kind !== 'ago') return;
    // The newest state, whatever its stamp is.
    if (moment.kind === 'ago' && moment.micros === 0 && agoFrom === 'instant') return;
    const { clients, clock, timers, directory } = this.#context;
    const { name, volume, durableLsn, nowMicros } = known.history;
    const what = `volume '${name}'`;
    const { wallMicros } = clock.now();
    if (stampLeadMicros(nowMicros, wallMicros) > 0) {
      if (moment.kind === 'ago') throw clockBehindError(what, nowMicros, wallMicros);
      // A later stamp that the clock has passed shows that no commit of that time was stamped ahead.
      const ask = { clients, clusterId: directory.cluster.clusterId, clock, timers };
      const lastRight = await stateAt(ask, known.manifest, durableLsn, wallMicros, known.tailOf);
      if (moment.micros > (lastRight?.micros ?? 0)) throw clockBehindError(what, nowMicros, wallMicros);
    }
    const micros = moment.kind === 'ago' ? timeAgo(nowMicros, moment.micros, agoFrom) : moment.micros;
    const error = skewedTimeError(what, await this.#spansOf(volume), micros);
    if (error !== null) throw error;
  }

  /** The holder may have moved on since the registers were looked at. */
  async #asTold(named: NamedVolume, told: ToldMoment): Promise<ResolvedPoint> {
    const { manifest, retention } = await this.#knownOfRegisters(named, 0);
    const { volume, run, lsn, committedAtMicros, requiredScls } = told;
    if (volume !== named.volume || runById(manifest.runs, run) === null) {
      throw new TidemarkError('UNAVAILABLE', `volume '${named.name}' changed hands meanwhile`, {
        nextStep: 'Try again.',
      });
    }
    const point = { volume, run, lsn };
    return { name: named.name, point, committedAtMicros, named, manifest, retention, requiredScls };
  }

  async #knownOfRegisters(named: NamedVolume, wallMicros: number): Promise<KnownVolume> {
    const { registers } = this.#context.directory;
    const [manifest, retention] = await Promise.all([readManifest(registers, named), this.#retention(named)]);
    const head = headRun(manifest.runs);
    return {
      named,
      manifest,
      retention,
      tailOf: (_pg, at) => at,
      newest: null,
      history: {
        name: named.name,
        volume: named.volume,
        runs: manifest.runs,
        retention,
        durableLsn: (head.firstLsn - 1) as Lsn,
        isNewest: false,
        nowMicros: Math.max(wallMicros, head.openedAtMicros),
      },
    };
  }

  async #retention(named: NamedVolume): Promise<RetentionValue> {
    const retention = await readRetention(this.#context.directory.registers, named);
    if (retention.dropped) throw droppedMeanwhile(named);
    return retention;
  }

  /**
   * Whether commits within the plan's bounds may be on their way still: none is when a later one is durable
   * already.
   */
  async #mayGrow(known: KnownVolume, { run, throughLsn, throughMicros }: Find): Promise<boolean> {
    if (runById(known.manifest.runs, run)?.lastLsn !== null || throughMicros === ANY_TIME) return false;
    const newest = await this.#find(known, { run, throughLsn, throughMicros: ANY_TIME });
    return newest === null || newest.micros <= throughMicros;
  }

  async #settle(known: KnownVolume, plan: MomentPlan): Promise<ResolvedPoint> {
    const { named, manifest, history } = known;
    let { retention } = known;
    if (plan.kind === 'unknown') {
      throw new TidemarkError('UNAVAILABLE', `volume '${named.name}' is being opened`, {
        nextStep: 'Try again.',
      });
    }
    let point: ReadPoint;
    let stamp: number | null;
    if (plan.kind === 'point') {
      point = plan.point;
      await this.#requireKept(known, point);
      stamp = point.lsn === known.newest?.lsn ? known.newest.micros : await this.stampOf(known, point);
    } else {
      const commit = await this.#find(known, plan);
      point = foundPoint(history, plan, commit?.lsn ?? null);
      // Commits below the floor are forgotten one by one: what is found there need not be the newest, even
      // where a pin keeps it. And the floor may have risen while they were searched.
      retention = await this.#retention(named);
      const unpinned = { ...history, retention: { ...retention, pins: [] } };
      await this.#requireKept({ ...known, history: unpinned }, point);
      stamp = commit === null ? await this.stampOf(known, point) : commit.micros;
    }
    const requiredScls = manifest.pgs.map(({ pg }) => requiredScl(known, point, pg));
    return { name: named.name, point, committedAtMicros: stamp, named, manifest, retention, requiredScls };
  }

  async #requireKept(known: KnownVolume, point: ReadPoint): Promise<void> {
    const { history } = known;
    if (isKept(history.runs, history.retention, point)) return;
    // The window is named as well as it can be: not knowing its time is no other error.
    requireKept(history, point, await this.floorStamp(known));
  }

  #find(
    { manifest, tailOf }: Pick<KnownVolume, 'manifest' | 'tailOf'>,
    bounds: CommitBounds,
  ): Promise<FoundCommit | null> {
    const { clients, clock, timers, directory } = this.#context;
    const { clusterId } = directory.cluster;
    return findCommit({ clients, clusterId, clock, timers }, manifest, bounds, (pg) =>
      tailOf(pg, bounds.throughLsn),
    );
  }
}

/** Nothing was written by who asks, so no outcome of theirs is unknown. */
function asUnsettled(name: string, error: unknown): unknown {
  if (!isTidemarkError(error, 'OUTCOME_UNKNOWN')) return error;
  return new TidemarkError('NO_QUORUM', `commits of that time to ${name} still wait for their write quorum`, {
    nextStep:
      'Check with `tidemark status` that four storage nodes of six are up, or name an earlier moment.',
  });
}

function requiredScl({ manifest, tailOf }: KnownVolume, { run: id, lsn }: ReadPoint, pg: PgIndex): Lsn {
  const run = runById(manifest.runs, id);
  const closing = run === null ? null : closingTail(run, pg);
  return closing === null ? tailOf(pg, lsn) : (Math.min(lsn, closing) as Lsn);
}
