/**
 * Runs the global volumes that are open on this node. Whenever one is opened, the supervisor wraps its engine,
 * exchanges views with the other regions, applies the primary region's log, and takes the steps that are due
 * (steps.ts).
 */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { VolumeMode } from '../../../src/register/mode.ts';
import { readClocks } from '../../cluster/clock-readings.ts';
import { KeyedMutex } from '../../cluster/io/keyed-mutex.ts';
import { Ineligible } from '../../volumes/eligibility.ts';
import { modeChanged } from '../../volumes/modes.ts';
import type { VolumeWatcher } from '../../volumes/opener.ts';
import { successorIn } from '../../volumes/transitions.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import type { GlobalContext } from './link/context.ts';
import { PrimaryGate } from './gate.ts';
import { FOLLOW_TASK, RegionLink } from './link/link.ts';
import { LogApplier } from './log/applier.ts';
import type { LogSource } from './log/source.ts';
import { isBeingReplaced, settleReplaced } from './replace-unused.ts';
import { ForwardingEngine } from './sql/forwarding-engine.ts';
import { GatedEngine } from './sql/gated-engine.ts';
import { SqlLinks } from './sql/sql-links.ts';
import type { Contact } from './link/contact.ts';
import { STEP_TIMEOUT_MS } from './link/limits.ts';
import { globalStateOf } from './link/mode.ts';
import { type CopyId, isAttached, maxLagOf, regionOf } from './link/roster.ts';
import { RegionSenders } from './link/senders.ts';
import { detachCommand, type GlobalState, otherCopies } from './link/state.ts';
import { follow } from './rejoin.ts';
import { nextStep, type StepParts } from './steps.ts';
import { checkTails } from './tail.ts';

const EXCHANGE_INTERVAL_MS = 1_000;
/** With `--max-lag`, views are exchanged at least this often per limit, so one slow response does not stop writes. */
const EXCHANGES_PER_LIMIT = 5;
/** An idle region checks for due steps at this interval, even if no message arrives. */
const REST_MS = 1_000;
const TAIL_CHECK_INTERVAL_MS = 2_000;

export interface VolumeParts extends StepParts {
  /** One for each region that pulls, so that a slow one delays no other. */
  readonly sources: Map<CopyId, LogSource>;
}

export class GlobalSupervisor implements VolumeWatcher {
  /** The volumes whose first copy this node is sending. */
  readonly copying = new Set<string>();
  /** The volumes that `detach --force` is working on. This node may open them without another region's address. */
  readonly detaching = new Set<string>();
  /** Serializes the first steps of `global add` on this node with other regions' `prepare` requests. */
  readonly adding = new KeyedMutex();
  readonly senders: RegionSenders;
  readonly #context: GlobalContext;
  readonly #sqlLinks: SqlLinks;
  readonly #parts = new Map<OpenedVolume, VolumeParts>();
  #isStopped = false;

  constructor(context: GlobalContext) {
    this.#context = context;
    this.#sqlLinks = new SqlLinks(context.regions, context.timers, context.incarnation);
    this.senders = new RegionSenders(context);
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
    this.#parts.set(link.opened, { link, gate, engine, isCopying, sources: new Map() });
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
    // During a planned failover, the other regions' frequent requests must not make this node reopen the volume.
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

  /** Works like `open`. Rejects with GLOBAL_NOT_FOUND. */
  async linkOf(name: string): Promise<RegionLink> {
    const parts = await this.partsOf(name);
    if (parts !== null) return parts.link;
    throw new TidemarkError('GLOBAL_NOT_FOUND', `volume '${name}' is not replicated to another region`, {
      nextStep: `Add a region with \`tidemark global add ${name} --to REGION\`.`,
    });
  }

  /**
   * Waits until the condition holds, even if the volume is reopened, and returns false at the timeout. The
   * condition gets null if the volume is not global.
   */
  async until(name: string, condition: (link: RegionLink | null) => boolean, extraMs = 0): Promise<boolean> {
    const untilMs = this.#context.clock.now().monotonicMs + STEP_TIMEOUT_MS + extraMs;
    for (;;) {
      const link = (await this.partsOf(name))?.link ?? null;
      if (link === null || link.nowMs >= untilMs) return condition(link);
      if (await link.until(() => condition(link), untilMs - link.nowMs)) return true;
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
   * Returns why this node must not be the volume's primary, or null. Without another region's address, it would
   * neither replicate nor learn of a promotion. One address is enough, so that adding a region stops no other.
   */
  #refusalOf(name: string, mode: VolumeMode): Ineligible | null {
    const state = globalStateOf(mode);
    if (state === null || this.detaching.has(name)) return null;
    const region = regionOf(state.copy);
    const others = otherCopies(state).map(regionOf);
    const { own, peers } = this.#context.regions;
    if (own === region && others.some((other) => peers.includes(other))) return null;
    return new Ineligible(
      `volume '${name}' is global, so only a compute node that knows its regions can be its primary`,
      `Start one with --region ${region} and --peer-region ${others.map((other) => `${other}=URL`).join()}, or end the replication with \`${detachCommand(name, state, state.copy)} --force\`.`,
    );
  }

  async #run(parts: VolumeParts): Promise<void> {
    const { link } = parts;
    const { phase, tails, offeredTo } = link.state;
    const applier = phase === 'secondary' ? new LogApplier(link) : null;
    if (offeredTo !== null) {
      this.#sqlLinks.prepare(link.name, link.state, offeredTo);
      link.prepareEngine();
    }
    await Promise.all([
      keepInContact(parts),
      link.repeat('change the role of a region', () => takeStep(parts)),
      applier && link.repeat(FOLLOW_TASK, () => replicate(link, applier)),
      tails.length > 0 &&
        link.repeat('look for the snapshots of the tail', () =>
          checkTails(link).then(() => link.pause(TAIL_CHECK_INTERVAL_MS)),
        ),
    ]);
  }
}

/** Exchanges views with each region of the roster, in a task of its own. */
async function keepInContact(parts: VolumeParts): Promise<void> {
  const { link } = parts;
  const started = new Set<Contact>();
  while (!link.hasEnded) {
    const { state, contacts } = link;
    for (const contact of contacts.filter((one) => !started.has(one))) {
      started.add(contact);
      void link.repeat(
        contact.task,
        () => exchange(parts, contact),
        () => isAttached(link.state.roster, contact.copy),
      );
    }
    await link.until(() => link.state !== state, REST_MS);
  }
}

async function exchange({ link, gate }: VolumeParts, contact: Contact): Promise<void> {
  const { state } = link;
  const sentAt = readClocks(link.context.clock);
  const question = { kind: 'exchange' } as const;
  const { view } = await (state.phase === 'adding'
    ? link.call(contact, question)
    : link.callCopy(contact, question));
  gate?.onResponse(contact.copy, view, sentAt);
  const limitMs = gate && maxLagOf(state.roster, contact.copy);
  const intervalMs = Math.min(
    EXCHANGE_INTERVAL_MS,
    (limitMs ?? Number.POSITIVE_INFINITY) / EXCHANGES_PER_LIMIT,
  );
  // The gate needs a response from a region that has begun to follow.
  const wasFollowing = link.agreedView(contact)?.position != null;
  const hasBegun = (): boolean =>
    limitMs !== null && !wasFollowing && link.agreedView(contact)?.position != null;
  const hasNews = (): boolean => link.state !== state && newsIn(link.state) !== newsIn(state);
  await link.until(() => hasNews() || hasBegun(), sentAt.monotonicMs + intervalMs - link.nowMs);
}

/** Returns the fields that the other regions should hear of at once. */
function newsIn({ phase, number, lastOffer, armed, stale, roster }: GlobalState): string {
  return JSON.stringify([phase, number, lastOffer, armed, stale, roster]);
}

async function replicate(link: RegionLink, applier: LogApplier): Promise<void> {
  if (link.successor === null) return applier.step();
  await applier.settle();
  if (link.successor !== null) await follow(link, link.successor);
}

async function takeStep(parts: VolumeParts): Promise<void> {
  const step = nextStep(parts);
  if (step !== null) await step();
  else await parts.link.until(() => nextStep(parts) !== null, REST_MS);
}
