/**
 * A region link: this region's state of a global volume, and what it knows about the other region. The link lasts
 * while the volume is open on its primary. Every change of the mode's kind reopens the volume, and so begins a new
 * link.
 *
 * Invariants
 * 1. The node reads a view, then confirms its epoch, and only then sends the view. A deposed primary therefore
 *    reports nothing that its successor does not know.
 * 2. The state changes one step at a time, and each step is computed from the state before it.
 */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { LEVELS } from '../../../src/level/levels.ts';
import { areSameSettings, type SqlSettings, sqlSettingsOf } from '../../../src/register/settings.ts';
import { KeyedMutex } from '../../cluster/io/keyed-mutex.ts';
import type { AdministeredLog } from '../../log/volume-log.ts';
import { type ModeChangeOptions, modeChanged, modeOf } from '../../volumes/modes.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import type { GlobalContext } from './context.ts';
import { type Position, positionOf } from './anchors.ts';
import { LagMeter } from './lag-meter.ts';
import { MAX_REASON_CHARS, type Question, type RegionReply, type View } from './messages.ts';
import { type GlobalState, globalStateOf, isSource, modeWith } from './state.ts';

/** The background task in which a secondary region pulls and applies the log. */
export const FOLLOW_TASK = 'apply the commits of the primary region';
/** Pulls fail briefly at every takeover, so a region reports itself as stalled only after this long. */
const STALLED_AFTER_MS = 3_000;
const CALL_TIMEOUT_MS = 5_000;
/** How long the volume's settings are cached for views. */
const SETTINGS_AGE_MS = 1_000;
/** The pause after a failure doubles from the first of these to the second. */
const FIRST_RETRY_MS = 50;
const LAST_RETRY_MS = 1_000;

export class RegionLink {
  readonly context: GlobalContext;
  readonly name: string;
  readonly log: AdministeredLog;
  readonly openedAtMs: number;
  readonly lag = new LagMeter();
  /** The open volume that clients use. The supervisor replaces it once it has wrapped the engine. */
  opened: OpenedVolume;
  /** The other region's latest view, or null before the first. */
  other: View | null = null;
  heardAtMs: number | null = null;
  /** True once a secondary region has committed an anchor for its current run, so that its position is known. */
  isAnchored = false;
  /** True if the operator has dropped the snapshot of the tail's fork. */
  isForkDropped = false;
  /** The latest failure of each background task that is failing, and when its first failed attempt began. */
  readonly problems = new Map<string, { readonly message: string; readonly sinceMs: number }>();
  readonly #ending = new AbortController();
  readonly #waiters = new Set<() => void>();
  readonly #mutex = new KeyedMutex();
  #settings: { readonly value: SqlSettings; readonly atMs: number } | null = null;

  constructor(context: GlobalContext, opened: OpenedVolume) {
    const { name, log } = opened;
    this.context = context;
    this.opened = opened;
    this.name = name;
    this.log = log;
    this.openedAtMs = this.nowMs;
    const isSourceHere = isSource(this.state.phase);
    // The age of commits from before this opening is unknown.
    if (isSourceHere) this.lag.note(log.vdl, Number.NEGATIVE_INFINITY);
    log.onVdl((vdl) => {
      if (isSourceHere) this.lag.note(vdl, this.nowMs);
      else this.notify();
    });
    log.onEnded(() => this.end());
  }

  get state(): GlobalState {
    return globalStateOf(this.opened.mode) as GlobalState;
  }

  get nowMs(): number {
    return this.context.clock.now().monotonicMs;
  }

  get hasEnded(): boolean {
    return this.#ending.signal.aborted;
  }

  /** The newest durable state of a secondary region that is following. Otherwise null. */
  get position(): Position | null {
    const { anchors, stale } = this.state;
    if (!this.isAnchored || stale !== null) return null;
    return positionOf(anchors, this.log.past.manifest.runs, this.log.vdl);
  }

  /** The other region's view, if that region agrees on the promotion number. */
  get partner(): View | null {
    return this.other?.number === this.state.number ? this.other : null;
  }

  /** True if the other region has been promoted since this one was. */
  get isOutranked(): boolean {
    return this.other !== null && this.other.number > this.state.number && isSource(this.other.phase);
  }

  /** True if the primary region has frozen for a switchover that this region has not refused. */
  get hasOffer(): boolean {
    return this.partner?.phase === 'offering' && this.partner.lastOffer > this.state.lastOffer;
  }

  /** The reason why this secondary region has been failing to follow for a while, or null. */
  get stalled(): string | null {
    const problem = this.problems.get(FOLLOW_TASK);
    if (problem === undefined || this.nowMs - problem.sinceMs < STALLED_AFTER_MS) return null;
    return problem.message.slice(0, MAX_REASON_CHARS);
  }

  hasApplied(lsn: Lsn): boolean {
    return (this.position?.other ?? -1) >= lsn;
  }

  end(): void {
    this.#ending.abort();
    this.notify();
  }

  /** With `isLast`, no later view can bring a change of the settings, so they are not taken from the cache. */
  async view({ isLast = false } = {}): Promise<View> {
    const settings = await this.#recentSettings(isLast ? 0 : SETTINGS_AGE_MS);
    const { pair, phase, number, promotion, lastOffer, isArmed, stale } = this.state;
    const { position, stalled, log } = this;
    const view = {
      pair,
      phase,
      number,
      promotion,
      lastOffer,
      isArmed,
      stale,
      stalled,
      lsn: log.vdl,
      position,
      settings,
    };
    await log.confirmReadable();
    return view;
  }

  hear(view: View): void {
    if (view.pair !== this.state.pair || view.number < (this.other?.number ?? 0)) return;
    this.other = view;
    this.heardAtMs = this.nowMs;
    if (view.number === this.state.number) {
      if (isSource(view.phase)) this.lag.note(view.lsn, this.heardAtMs);
      else if (view.position !== null) this.lag.confirm(view.position.other);
    }
    this.notify();
  }

  async call(question: Question, timeoutMs = CALL_TIMEOUT_MS): Promise<RegionReply> {
    const view = await this.view({ isLast: question.kind === 'detach' });
    const request = { to: this.state.otherRegion, view, question };
    // A switchover or a detach can end this link before its response arrives, so the end must not abort it.
    const outlasts = question.kind === 'switchover' || question.kind === 'detach';
    const reply = await this.context.regions.call(
      this.name,
      request,
      timeoutMs,
      outlasts ? undefined : this.#ending.signal,
    );
    if (reply.view !== null) this.hear(reply.view);
    return reply;
  }

  /** Works like `call`, but rejects with UNAVAILABLE if the other region has no copy. */
  async callCopy(question: Question, timeoutMs?: number): Promise<RegionReply & { readonly view: View }> {
    const reply = await this.call(question, timeoutMs);
    if (reply.view !== null) return { ...reply, view: reply.view };
    throw new TidemarkError(
      'UNAVAILABLE',
      `region '${this.state.otherRegion}' no longer has the other copy of volume '${this.name}'`,
      {
        nextStep: `If it was detached there, run \`tidemark global detach ${this.name}\` here too.`,
      },
    );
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

  hasSettings(settings: SqlSettings): boolean {
    return this.#settings !== null && areSameSettings(this.#settings.value, this.#storable(settings));
  }

  async storeSettings(settings: SqlSettings): Promise<void> {
    const value = this.#storable(settings);
    await this.#recentSettings();
    if (this.hasSettings(value)) return;
    await this.context.directory.settings.change(this.log.volume, value);
    await this.context.followSettings(this.name);
    this.context.backups?.onChanged(this.name);
    this.#settings = { value, atMs: this.nowMs };
  }

  /** Starts an SQL thread before the volume is reopened, so that clients need not wait for one. */
  prepareEngine(): void {
    void this.context.volumes.whenReady();
  }

  /** Makes `until` check its conditions again. */
  notify(): void {
    const { position } = this;
    if (position !== null) this.lag.confirm(position.other);
    for (const check of this.#waiters) check();
  }

  /** Resolves with true once the condition holds, and with false on a timeout, an abort or the end of the link. */
  until(condition: () => boolean, timeoutMs: number, signal?: AbortSignal): Promise<boolean> {
    const isOver = (): boolean => this.hasEnded || signal?.aborted === true;
    if (condition()) return Promise.resolve(true);
    if (isOver()) return Promise.resolve(false);
    return new Promise((resolve) => {
      const settle = (): void => {
        timer.cancel();
        this.#waiters.delete(check);
        signal?.removeEventListener('abort', settle);
        resolve(condition());
      };
      const check = (): void => {
        if (condition() || isOver()) settle();
      };
      const timer = this.context.timers.after(Math.max(0, timeoutMs), settle);
      this.#waiters.add(check);
      signal?.addEventListener('abort', settle, { once: true });
    });
  }

  async pause(delayMs: number): Promise<void> {
    await this.until(() => false, delayMs);
  }

  /** Throws DEPOSED if the link has ended, so that the request is retried on the reopened volume. */
  requireOpen(): void {
    if (this.hasEnded) throw modeChanged(this.name);
  }

  /** Runs `work` in a loop until the link ends. After a failure, it records the error in `problems` and backs off. */
  async repeat(task: string, work: () => Promise<void>): Promise<void> {
    for (let retryMs = FIRST_RETRY_MS; !this.hasEnded; ) {
      const beganAtMs = this.nowMs;
      try {
        await work();
        this.problems.delete(task);
        retryMs = FIRST_RETRY_MS;
      } catch (error) {
        if (!this.hasEnded) this.#noteProblem(task, error, beganAtMs);
        await this.pause(retryMs);
        retryMs = Math.min(LAST_RETRY_MS, 2 * retryMs);
      }
    }
  }

  #noteProblem(task: string, error: unknown, beganAtMs: number): void {
    const message = error instanceof Error ? error.message : String(error);
    const known = this.problems.get(task);
    this.problems.set(task, { message, sinceMs: known?.sinceMs ?? beganAtMs });
    if (known === undefined || !isTidemarkError(error))
      this.context.logger.log(isTidemarkError(error) ? 'warn' : 'error', `could not ${task}; will retry`, {
        name: this.name,
        region: this.state.otherRegion,
        error,
      });
  }

  /** The other region may be at a higher level than this one. */
  #storable(settings: SqlSettings): SqlSettings {
    return this.context.directory.level.inForce >= LEVELS.maxSize
      ? settings
      : { ...settings, maxBytes: null };
  }

  async #recentSettings(maxAgeMs = SETTINGS_AGE_MS): Promise<SqlSettings> {
    const atMs = this.nowMs;
    if (this.#settings === null || atMs - this.#settings.atMs >= maxAgeMs) {
      const stored = await this.context.directory.settings.read(this.log.volume);
      this.#settings = { value: sqlSettingsOf(stored), atMs };
    }
    return this.#settings.value;
  }
}
