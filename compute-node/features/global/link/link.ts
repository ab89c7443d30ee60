/**
 * A region link: this region's state of a global volume, and what it knows about the other regions. The link lasts
 * while the volume is open on its primary. Every change of the mode's kind reopens the volume, and so begins a new
 * link.
 *
 * Invariants
 * 1. The node reads a view, then confirms its epoch, and only then sends the view. A deposed primary therefore
 *    reports nothing that its successor does not know.
 * 2. The state changes one step at a time, and each step is computed from the state before it.
 * 3. Nothing that a detached copy sends has any effect, and neither has a tenure of such a copy.
 */
import { deadlinesOf } from '../../../../src/base/deadlines.ts';
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import { KeyedMutex } from '../../../cluster/io/keyed-mutex.ts';
import type { AdministeredLog } from '../../../log/volume-log.ts';
import { type ModeChangeOptions, modeOf } from '../../../volumes/modes.ts';
import type { OpenedVolume } from '../../../volumes/registry.ts';
import { globalLsnOf, type Position } from './anchors.ts';
import { Contact } from './contact.ts';
import { type GlobalContext, requireSameSqlite, requireUpgraded } from './context.ts';
import { dataAt, lastPosition, lastReceived } from './global-lsns.ts';
import { headState } from './history.ts';
import { FILLERS, MAX_REASON_CHARS, type Question, type RegionReply, type View } from './messages.ts';
import { globalStateOf, modeWith } from './mode.ts';
import { type CopyId, isAttached, merged, regionOf } from './roster.ts';
import { ReplicatedSettings } from './settings.ts';
import { detachCommand, type GlobalState, isSource, otherCopies, withRoster } from './state.ts';
import {
  type GlobalLsn,
  hasReached,
  isInTenure,
  isSameTenure,
  outranks,
  type Rank,
  type StateWithData,
  type Succession,
} from './tenures.ts';
import { Tasks } from './tasks.ts';
import { ReplicatedTenant } from './tenant.ts';

/** The background task in which a secondary region pulls and applies the log. */
export const FOLLOW_TASK = 'apply the commits of the primary region';
/** Pulls fail briefly at every takeover, so a region reports itself as stalled only after this long. */
const STALLED_AFTER_MS = 3_000;
const CALL_TIMEOUT_MS = 5_000;

export type HeardReply<Sender = View> = Omit<RegionReply, 'view'> & { readonly view: Sender };

export class RegionLink extends Tasks {
  readonly log: AdministeredLog;
  readonly openedAtMs: number;
  readonly settings: ReplicatedSettings;
  readonly tenant: ReplicatedTenant;
  /** The open volume that clients use. The supervisor replaces it once it has wrapped the engine. */
  opened: OpenedVolume;
  /** True once a secondary region has committed an anchor for its current run, so that its position is known. */
  isAnchored = false;
  /** The snapshots of forks that the operator has dropped. */
  readonly droppedForks = new Set<string>();
  /** It includes copies that the stored roster does not have yet, or has detached. */
  readonly #contacts = new Map<CopyId, Contact>();
  readonly #mutex = new KeyedMutex();

  constructor(context: GlobalContext, opened: OpenedVolume) {
    const { name, log } = opened;
    super(context, name);
    this.opened = opened;
    this.log = log;
    this.openedAtMs = this.nowMs;
    this.settings = new ReplicatedSettings(context, name, log.volume);
    this.tenant = new ReplicatedTenant(this, log);
    const isSourceHere = isSource(this.state.phase);
    log.onVdl((vdl) => {
      if (isSourceHere) for (const { lag } of this.#contacts.values()) lag.note(vdl, this.nowMs);
      else this.notify();
    });
    log.onEnded(() => this.end());
  }

  get state(): GlobalState {
    return globalStateOf(this.opened.mode) as GlobalState;
  }

  /** The other regions of the roster. */
  get contacts(): readonly Contact[] {
    return otherCopies(this.state).map((copy) => this.contact(copy));
  }

  /** The primary region, which must be another than this one. */
  get primary(): Contact {
    return this.contact(this.state.primary);
  }

  /** The newest durable state of a secondary region that follows in the current tenure. Otherwise null. */
  get position(): Position | null {
    const position = this.#applied;
    return position !== null && isInTenure(this.state, globalLsnOf(position)) ? position : null;
  }

  /** This region's newest durable state, or null while that may be outside the current history. */
  get newest(): StateWithData | null {
    const { state, log } = this;
    if (!isSource(state.phase)) return state.phase === 'demoted' ? null : lastReceived(this);
    return { ...headState(log.past.manifest, log.vdl), copy: state.copy, data: dataAt(this, log.vdl) };
  }

  /** The latest view of each other region that is not detached. */
  get views(): readonly View[] {
    return [...this.#contacts.values()].flatMap(({ view }) =>
      view !== null && this.#counts(view) ? [view] : [],
    );
  }

  /** The view with the highest tenure that outranks this region's, or null. Any region may report it. */
  get successor(): (View & Succession) | null {
    const { state } = this;
    let best: (View & Succession) | null = null;
    for (const { view } of this.#contacts.values()) {
      if (view?.earlier == null || !outranks(view, best ?? state) || view.primary === state.copy) continue;
      if (this.#counts(view) && isAttached(merged(state.roster, view.roster), view.primary))
        best = view as View & Succession;
    }
    return best;
  }

  /** The view of a primary region that has frozen for a switchover, unless this region has refused that. */
  get offer(): View | null {
    const { copy, lastOffer } = this.state;
    const view = this.agreedView(this.primary);
    return view?.phase === 'offering' && (view.offeredTo !== copy || view.lastOffer > lastOffer)
      ? view
      : null;
  }

  /** The age of the oldest commit that this region may lack. Without contact, it cannot know what it lacks. */
  get lagMs(): number {
    if (isSource(this.state.phase)) return 0;
    const { primary, nowMs } = this;
    const view = this.agreedView(primary);
    const hasContact = view !== null && !primary.isSilent(nowMs);
    // The primary region also knows the age of the commits from before this volume was opened.
    const reportedMs =
      view === null || primary.lag.oldestMs === null ? 0 : view.lagMs + primary.silentMs(nowMs);
    return Math.round(Math.max(primary.lagMs(nowMs), reportedMs, hasContact ? 0 : primary.silentMs(nowMs)));
  }

  get tails(): readonly NonNullable<View['tail']>[] {
    return this.state.tails.map(({ snapshot, base }) => ({
      snapshot,
      base: this.droppedForks.has(base) ? null : base,
    }));
  }

  get tail(): View['tail'] {
    return this.tails.at(-1) ?? null;
  }

  /** The reason why this secondary region has been failing to follow for a while, or null. */
  get stalled(): string | null {
    const problem = this.problems.get(FOLLOW_TASK);
    if (problem === undefined || this.nowMs - problem.sinceMs < STALLED_AFTER_MS) return null;
    return problem.message.slice(0, MAX_REASON_CHARS);
  }

  contact(copy: CopyId): Contact {
    const known = this.#contacts.get(copy);
    if (known !== undefined) return known;
    const contact = new Contact(copy, this.nowMs);
    // The age of the commits so far is unknown.
    if (isSource(this.state.phase)) contact.lag.note(this.log.vdl, Number.NEGATIVE_INFINITY);
    this.#contacts.set(copy, contact);
    return contact;
  }

  /** Returns a region's latest view, if that region agrees on the tenure. */
  agreedView({ view }: Contact): View | null {
    return view !== null && isSameTenure(view, this.state) ? view : null;
  }

  hasApplied(state: Pick<GlobalLsn, 'copy' | 'lsn'>): boolean {
    const position = this.#applied;
    return position !== null && hasReached(this.state, globalLsnOf(position), state);
  }

  /**
   * Returns the view for the copy `to`, whose tenure is `theirs` if that is known. With `isLast`, no later view can
   * bring a change of the settings or the tenant, so they are not taken from the cache.
   */
  async view(to: CopyId, theirs: Rank | null, { isLast = false } = {}): Promise<View> {
    const [settings, tenant] = await Promise.all([
      this.settings.read(isLast ? 0 : undefined),
      this.tenant.read(isLast),
    ]);
    const { state, position, stalled, tail, log } = this;
    const lagMs = isSource(state.phase)
      ? Math.round(this.#contacts.get(to)?.lagMs(this.nowMs) ?? 0)
      : this.lagMs;
    const { pair, copy, roster, phase, number, primary, promotion, lastOffer, offeredTo, armed, stale } =
      state;
    const view = {
      ...FILLERS.view,
      ...{ pair, copy, roster, phase, number, primary, promotion, lastOffer, offeredTo, armed, stale },
      ...{ position, stalled, lagMs, tail, settings, tenant },
      earlier: theirs !== null && isSameTenure(theirs, state) ? null : state.earlier,
      level: this.context.directory.level.inForce,
      lsn: log.vdl,
      end: this.newest,
      isCurrent: this.#isCurrentFor(to),
    };
    await log.confirmReadable();
    return view;
  }

  /** Records a view, and returns it. Returns null if its sender is not a copy of this volume. */
  hear(view: View | null): View | null {
    const { state } = this;
    if (view?.pair !== state.pair || !this.#counts(view)) return null;
    requireUpgraded(regionOf(view.copy), view.level);
    if (isSource(state.phase) && !isSource(view.phase))
      requireSameSqlite(regionOf(view.copy), view.level, this.context.directory.level.inForce);
    const contact = this.contact(view.copy);
    if (contact.view !== null && outranks(contact.view, view)) return view;
    if (outranks(view, this.successor ?? state) && outranks(view, contact.view ?? state)) this.retryNow();
    contact.view = view;
    contact.heardAtMs = this.nowMs;
    if (isSource(view.phase) && !isSource(state.phase)) contact.lag.note(view.lsn, contact.heardAtMs);
    else if (isSource(state.phase) && isSameTenure(view, state) && view.position !== null)
      contact.lag.confirm(view.position.other);
    this.notify();
    return view;
  }

  /** Adds what a view says about the roster. Returns `state` itself if that is nothing new. */
  informed(state: GlobalState, view: View): GlobalState {
    const roster = merged(state.roster, view.roster);
    return roster === state.roster ? state : withRoster(state, roster);
  }

  /** The response has no view if the region no longer has that copy, or has detached this one. */
  async call(to: Contact, question: Question, timeoutMs = CALL_TIMEOUT_MS): Promise<HeardReply<View | null>> {
    const own = await this.view(to.copy, to.view, { isLast: question.kind === 'detach' });
    // A switchover or a detach can end this link before its response arrives, so the end must not abort it.
    const outlasts = question.kind === 'switchover' || question.kind === 'detach';
    const request = { to: to.region, view: own, question, sender: this.context.incarnation };
    const reply = await this.context.regions.call(
      this.name,
      request,
      timeoutMs,
      outlasts ? undefined : this.signal,
    );
    const view = this.hear(reply.view);
    return { ...reply, view: view?.copy === to.copy ? view : null };
  }

  /** Works like `call`, but rejects with UNAVAILABLE if the response has no view. */
  async callCopy(to: Contact, question: Question, timeoutMs?: number): Promise<HeardReply> {
    const { view, ...reply } = await this.call(to, question, timeoutMs);
    if (view !== null) return { ...reply, view };
    const { name, state } = this;
    throw new TidemarkError(
      'UNAVAILABLE',
      `region '${to.region}' no longer shares volume '${name}' with this region; if one of the two was detached there, run \`${detachCommand(name, state, null)}\` here too`,
    );
  }

  /** Asks the regions at once, and returns the views of those that respond soon. */
  async survey(
    contacts: readonly Contact[],
    question: Question = { kind: 'exchange' },
  ): Promise<readonly View[]> {
    const { catchUpMs } = deadlinesOf(this.context.timers);
    const ask = (contact: Contact): Promise<View | null> =>
      this.call(contact, question, catchUpMs).then(
        ({ view }) => view,
        (error: unknown) => {
          const isRefusal = question.kind === 'introduce' && isTidemarkError(error, 'BAD_REQUEST');
          return isTidemarkError(error) && !isRefusal ? null : Promise.reject(error);
        },
      );
    return (await Promise.all(contacts.map(ask))).filter((view) => view !== null);
  }

  /** Commits fields without reopening the volume. The mode's kind must stay the same. */
  update(change: (state: GlobalState) => Partial<GlobalState>): Promise<void> {
    return this.#mutex.take('', async () => {
      const { kind: _, ...next } = modeWith(this.name, modeOf(this.opened), {
        ...this.state,
        ...change(this.state),
      });
      await this.context.modes.update(this.opened, next);
      this.notify();
    });
  }

  /** Commits the next state and reopens the volume, which ends this link. */
  change(next: (state: GlobalState) => GlobalState | null, options?: ModeChangeOptions): Promise<void> {
    return this.#mutex.take('', async () => {
      const mode = modeWith(this.name, modeOf(this.opened), next(this.state));
      await this.context.modes.change(this.opened, mode, options);
    });
  }

  /** Starts an SQL thread before the volume is reopened, so that clients need not wait for one. */
  prepareEngine(): void {
    void this.context.volumes.whenReady();
  }

  override notify(): void {
    const { position } = this;
    if (position !== null) this.primary.lag.confirm(position.other);
    super.notify();
  }

  get #applied(): Position | null {
    return this.isAnchored && this.state.stale === null ? lastPosition(this) : null;
  }

  /** Returns true unless one of the two regions knows that either is detached. */
  #counts(view: View): boolean {
    const { copy, roster } = this.state;
    const both = merged(roster, view.roster);
    return view.copy !== copy && isAttached(both, view.copy) && isAttached(both, copy);
  }

  /** While this region holds its own strong reads, a third region may be writing, so the reader must wait too. */
  #isCurrentFor(reader: CopyId): boolean {
    const { state, opened } = this;
    const isReader = (copy: CopyId | null): boolean => copy === reader;
    if (state.phase === 'offering') return [state.offeredTo, ...state.armed].every(isReader);
    // A region that was just added may not be in the roster yet, so counting the roster would not do.
    return isSource(state.phase) && (otherCopies(state).every(isReader) || opened.gate?.isOpen === true);
  }
}
