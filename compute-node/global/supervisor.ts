/**
 * Runs the global volumes that are open on this node. Whenever one is opened, the supervisor wraps its engine,
 * exchanges views with the other region, applies that region's log, and takes the steps that are due (steps.ts).
 */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { VolumeMode } from '../../src/register/mode.ts';
import { readClocks } from '../cluster/clock-readings.ts';
import { KeyedMutex } from '../cluster/io/keyed-mutex.ts';
import { Ineligible } from '../volumes/eligibility.ts';
import { modeChanged } from '../volumes/modes.ts';
import type { VolumeWatcher } from '../volumes/opener.ts';
import { successorIn } from '../volumes/transitions.ts';
import type { OpenedVolume } from '../volumes/registry.ts';
import type { GlobalContext } from './link/context.ts';
import { PrimaryGate } from './gate.ts';
import { FOLLOW_TASK, RegionLink } from './link/link.ts';
import { LogApplier } from './log/applier.ts';
import { LogSource } from './log/source.ts';
import { isBeingReplaced, settleReplaced } from './replace-unused.ts';
import { ForwardingEngine } from './sql/forwarding-engine.ts';
import { GatedEngine } from './sql/gated-engine.ts';
import { SqlLinks } from './sql/sql-links.ts';
import { globalStateOf } from './link/state.ts';
import { nextStep, type StepParts } from './steps.ts';
import { checkTail } from './tail.ts';

const EXCHANGE_INTERVAL_MS = 1_000;
/** With `--max-lag`, views are exchanged at least this often per limit, so one slow response does not stop writes. */
const EXCHANGES_PER_LIMIT = 5;
/** An idle region checks for due steps at this interval, even if no message arrives. */
const REST_MS = 1_000;
const TAIL_CHECK_INTERVAL_MS = 2_000;

export interface VolumeParts extends StepParts {
  readonly source: LogSource;
}

export class GlobalSupervisor implements VolumeWatcher {
  /** The volumes whose first copy this node is sending. */
  readonly copying = new Set<string>();
  /** The volumes that `detach --force` is working on. This node may open them without the other region's address. */
  readonly detaching = new Set<string>();
  /** Serializes the first steps of `global add` on this node with the other region's `prepare` requests. */
  readonly adding = new KeyedMutex();
  readonly #context: GlobalContext;
  readonly #sqlLinks: SqlLinks;
  readonly #parts = new Map<OpenedVolume, VolumeParts>();
  #isStopped = false;

  constructor(context: GlobalContext) {
    this.#context = context;
    this.#sqlLinks = new SqlLinks(context.regions, context.timers);
    context.volumes.watch(this);
    context.volumes.eligibility.rule = (name, mode) => this.#refusalOf(name, mode);
  }

  get links(): readonly RegionLink[] {
    return [...this.#parts.values()].map(({ link }) => link);
  }

  wrap(opened: OpenedVolume): OpenedVolume {
    if (globalStateOf(opened.mode) === null) return opened;
    const { name, engine, mode } = opened;
    const link = new RegionLink(this.#context, opened);
    const gate = mode?.kind === 'writable' ? new PrimaryGate(link) : null;
    if (gate !== null) link.opened = { ...opened, engine: new GatedEngine(engine, gate), gate };
    if (mode?.kind === 'secondary')
      link.opened = { ...opened, engine: new ForwardingEngine(link, this.#sqlLinks) };
    const isCopying = (): boolean => this.copying.has(name);
    this.#parts.set(link.opened, { link, gate, engine, isCopying, source: new LogSource(link) });
    opened.log.onEnded(() => this.#parts.delete(link.opened));
    return link.opened;
  }

  onReady(opened: OpenedVolume): void {
    const { volumes, timers, logger } = this.#context;
    const parts = this.#parts.get(opened);
    if (parts !== undefined) void volumes.keepOpen(opened.name, () => this.#run(parts));
    else if (isBeingReplaced(opened.mode))
      timers.after(REST_MS, () => {
        settleReplaced(this.#context, opened).catch((error: unknown) =>
          logger.log(isTidemarkError(error) ? 'debug' : 'error', 'could not replace an unused volume', {
            error,
          }),
        );
      });
  }

  needs(): boolean {
    return false;
  }

  /** Opens the volume if it has no primary. Rejects with VOLUME_HELD or DEPOSED if it is elsewhere. */
  async open(name: string): Promise<OpenedVolume> {
    if (this.#isStopped) throw new TidemarkError('UNAVAILABLE', 'this compute node is stopping');
    // During a planned failover, the other region's frequent requests must not make this node reopen the volume.
    if (successorIn(this.#context.volumes.stateOf(name)) !== null) throw modeChanged(name);
    return this.#context.volumes.get(name);
  }

  /** Works like `open`, and returns null if the volume is not global. */
  async partsOf(name: string): Promise<VolumeParts | null> {
    for (let attempt = 1; ; attempt += 1) {
      const opened = await this.open(name);
      const parts = this.#parts.get(opened);
      if (parts !== undefined || globalStateOf(opened.mode) === null) return parts ?? null;
      if (attempt > 1) throw modeChanged(name);
    }
  }

  /** Refuses new requests. The open volumes keep replicating, so that their clients can finish. */
  stop(): void {
    this.#isStopped = true;
  }

  close(): void {
    this.#isStopped = true;
    this.#sqlLinks.close();
  }

  /**
   * Returns why this node must not be the volume's primary, or null. Without the other region's address, it would
   * neither replicate nor learn of a promotion.
   */
  #refusalOf(name: string, mode: VolumeMode): Ineligible | null {
    const state = globalStateOf(mode);
    if (state === null || this.detaching.has(name)) return null;
    const { region, otherRegion } = state;
    const { own, peers } = this.#context.regions;
    if (own === region && peers.includes(otherRegion)) return null;
    return new Ineligible(
      `volume '${name}' is global, so only a compute node that knows both regions can be its primary`,
      `Start one with --region ${region} and --peer-region ${otherRegion}=URL, or end the replication with \`tidemark global detach ${name} --force\`.`,
    );
  }

  async #run(parts: VolumeParts): Promise<void> {
    const { link } = parts;
    const { phase, tail } = link.state;
    const applier = phase === 'secondary' ? new LogApplier(link) : null;
    if (phase === 'offering') {
      this.#sqlLinks.prepare(link.name, link.state);
      link.prepareEngine();
    }
    await Promise.all([
      link.repeat('reach the other region', () => exchange(parts)),
      link.repeat('change the role of a region', () => takeStep(parts)),
      applier && link.repeat(FOLLOW_TASK, () => applier.step()),
      tail &&
        link.repeat('look for the snapshots of the tail', () =>
          checkTail(link).then(() => link.pause(TAIL_CHECK_INTERVAL_MS)),
        ),
    ]);
  }
}

async function exchange({ link, gate }: VolumeParts): Promise<void> {
  const { state } = link;
  const sentAt = readClocks(link.context.clock);
  const question = { kind: 'exchange' } as const;
  const { view } = await (state.phase === 'adding' ? link.call(question) : link.callCopy(question));
  gate?.onResponse(view, sentAt);
  const limitMs = gate === null ? Number.POSITIVE_INFINITY : (state.maxLagMs ?? Number.POSITIVE_INFINITY);
  const dueAtMs = sentAt.monotonicMs + Math.min(EXCHANGE_INTERVAL_MS, limitMs / EXCHANGES_PER_LIMIT);
  const hasNews = (): boolean => {
    const { phase, lastOffer, isArmed, stale } = link.state;
    return (
      phase !== state.phase ||
      lastOffer !== state.lastOffer ||
      isArmed !== state.isArmed ||
      stale !== state.stale
    );
  };
  await link.until(hasNews, dueAtMs - link.nowMs);
}

async function takeStep(parts: VolumeParts): Promise<void> {
  const step = nextStep(parts);
  if (step !== null) await step();
  else await parts.link.until(() => nextStep(parts) !== null, REST_MS);
}
