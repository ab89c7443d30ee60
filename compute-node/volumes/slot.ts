/**
 * A slot holds everything that this compute node knows about what one volume is doing: whether it is opening,
 * open or closing, and which transitions are running or waiting. Points in time and read replicas have slots
 * too, but no transitions.
 *
 * Invariants
 * 1. At most one opening is in progress, and it starts only after the previous close has finished.
 * 2. A volume whose epoch has ended or whose engine has failed leaves its slot immediately. The next use
 *    reopens it from the durable state.
 * 3. An engine is closed before its log client, so that nothing is submitted to a closed log.
 * 4. A transition starts as soon as the table in transitions.ts allows it. If it need not wait, it starts
 *    synchronously, so what its caller has just checked still holds.
 * 5. A volume whose log is lent counts as closed. An opening or a transition first ends the loan.
 */
import type { TidemarkError } from '../../src/base/errors.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import type { Engine } from '../engine/api.ts';
import type { AdministeredLog, LogLoan, VolumeLog } from '../log/volume-log.ts';
import type { Peer } from '../peers/messages.ts';
import { mustWait, PRECEDENCE, type SlotState, type Transition } from './transitions.ts';

interface Occupant {
  readonly log: VolumeLog;
  readonly engine: Engine;
}

/** Opens the slot's volume. It must call `onEnded` when the engine fails or the epoch ends. */
export type OpenInSlot<T> = (onEnded: (reason: Error) => void) => Promise<T>;

/** One opening of a volume, from its start until the volume is closed. */
export interface SlotEntry<T> {
  readonly opening: Promise<T>;
  state: Exclude<SlotState<T>, { readonly kind: 'changing' }>;
  timesRequested: number;
  /** The number of uses that do not show up as connections. */
  holds: number;
  /** True if every use of this point in time has been brief, so that none needs it after its release. */
  isBrief: boolean;
  /** True if the last idle check found the entry unused. */
  wasIdle: boolean;
  /** The statement count and time at the last idle check that found activity. */
  activity: { readonly statements: number; readonly atMs: number } | null;
}

/** A transition's place in its slot. */
export interface SlotTurn {
  readonly by: Transition;
  stage: 'queued' | 'running' | 'over';
  next: Peer | null;
  /** Called when the transition may start, if it had to wait. */
  start: () => void;
  /** Called when the transition has ended, successfully or not. */
  readonly onOver: (() => void)[];
}

interface SlotOwner {
  /** Throws UNAVAILABLE if this compute node is stopping. */
  requireRunning(): void;
  onEntered(): void;
  /** Called when the entry has finished opening. */
  onOpened(): void;
  /** Called just before the entry leaves the slot. */
  onLeaving(): void;
  /** Called for each close of a log. See `VolumeLog.close`. */
  mayKeepLeases(): boolean;
  onEnded(reason: Error): void;
  onCloseFailed(error: unknown): void;
  /** Called when the slot holds nothing any more. It must not be used afterwards. */
  onVacant(): void;
}

export const CLOSED = { kind: 'closed', volume: null } as const;
const OPENING = { kind: 'opening', volume: null } as const;

export class VolumeSlot<T extends Occupant> {
  readonly key: string;
  readonly #owner: SlotOwner;
  #entry: SlotEntry<T> | null = null;
  #closing: Promise<void> | null = null;
  #loan: LogLoan | null = null;
  /** The number of operations that are going to write to the volume. */
  #keeps = 0;
  /** The running and the queued transitions, in the order of their arrival. */
  readonly #turns: SlotTurn[] = [];

  constructor(key: string, owner: SlotOwner) {
    this.key = key;
    this.#owner = owner;
  }

  /** Null unless the volume is open or being opened. */
  get entry(): SlotEntry<T> | null {
    return this.#entry;
  }

  /** Null unless the volume has finished opening. */
  get opened(): T | null {
    return this.#entry?.state.volume ?? null;
  }

  get isKept(): boolean {
    return this.#keeps > 0;
  }

  get state(): SlotState<T> {
    if (this.#turns.length > 0) {
      for (const by of PRECEDENCE) {
        const turn = this.#running(by);
        if (turn !== undefined) return { kind: 'changing', by, volume: this.opened, next: turn.next };
      }
    }
    return this.#entry?.state ?? CLOSED;
  }

  /** Runs `work` as the transition `by`, after the transitions that it must wait for. */
  async transition<Result>(by: Transition, work: (turn: SlotTurn) => Promise<Result>): Promise<Result> {
    const turn: SlotTurn = { by, stage: 'queued', next: null, start: () => {}, onOver: [] };
    this.endLoan();
    this.#turns.push(turn);
    this.#startTurns();
    if (turn.stage === 'queued') {
      await new Promise<void>((resolve) => {
        turn.start = resolve;
      });
    }
    try {
      return await work(turn);
    } finally {
      turn.stage = 'over';
      this.#turns.splice(this.#turns.indexOf(turn), 1);
      for (const onOver of turn.onOver) onOver();
      this.#startTurns();
      this.#reportIfVacant();
    }
  }

  /** Resolves when the running transition of this kind has ended. Returns null if there is none. */
  whenOver(by: Transition): Promise<void> | null {
    const turn = this.#running(by);
    return turn === undefined ? null : new Promise((resolve) => turn.onOver.push(resolve));
  }

  /** Sets `isKept` while `work` runs. */
  async keep<Result>(work: () => Promise<Result>): Promise<Result> {
    this.#keeps += 1;
    try {
      return await work();
    } finally {
      this.#keeps -= 1;
      this.#reportIfVacant();
    }
  }

  /** Returns the entry, and starts an opening by `open` if there is none. */
  enter(open: OpenInSlot<T>): SlotEntry<T> {
    if (this.#entry !== null) return this.#entry;
    this.endLoan();
    let ended: Error | null = null;
    const onEnded = (reason: Error): void => {
      ended = reason;
      if (this.#entry !== entry || entry.state.kind !== 'open') return;
      this.#owner.onEnded(reason);
      void this.closeNow();
    };
    const opening = this.#openAfterClose(open, onEnded);
    const entry: SlotEntry<T> = {
      opening,
      state: OPENING,
      timesRequested: 0,
      holds: 0,
      isBrief: true,
      wasIdle: false,
      activity: null,
    };
    this.#entry = entry;
    this.#owner.onEntered();
    opening.then(
      (volume) => {
        entry.state = { kind: 'open', volume };
        if (this.#entry === entry) this.#owner.onOpened();
        if (ended !== null) onEnded(ended);
      },
      () => {
        if (this.#entry !== entry) return;
        this.#removeEntry();
        this.#reportIfVacant();
      },
    );
    return entry;
  }

  /** As a closure in `enter`, this would keep `open` alive with the entry, and through it every earlier opening. */
  async #openAfterClose(open: OpenInSlot<T>, onEnded: (reason: Error) => void): Promise<T> {
    await this.#closing;
    return open(onEnded);
  }

  /** Opens only the volume's log (invariant 5). The slot must be vacant. */
  lend(open: () => Promise<AdministeredLog>): LogLoan {
    let closing: Promise<void> | null = null;
    const loan = {
      log: open(),
      get isOver(): boolean {
        return closing !== null;
      },
      end: (): Promise<void> => {
        if (closing !== null) return closing;
        this.#loan = null;
        closing = this.#trackClose(
          loan.log.then(
            (log) => log.close(),
            () => {},
          ),
        );
        return closing;
      },
    };
    this.#loan = loan;
    loan.log.then((log) => log.onEnded(loan.end), loan.end);
    return loan;
  }

  endLoan(): void {
    void this.#loan?.end();
  }

  /** Closes the volume even if it is in use, unless it is another than `only`. An opening is completed first. */
  close(reason: TidemarkError, only?: VolumeId): Promise<void> {
    const isOther = (): boolean => only !== undefined && (this.opened?.log.volume ?? only) !== only;
    return this.#afterOpening(() => (isOther() ? Promise.resolve() : this.closeNow(reason)));
  }

  /** Works like `close`, and starts `open` before any other caller can reopen the volume. */
  replace(reason: TidemarkError, open: OpenInSlot<T>): Promise<T> {
    return this.#afterOpening(() => {
      void this.closeNow(reason);
      return this.enter(open).opening;
    });
  }

  /** Removes an open volume immediately, and resolves when the close in progress has finished. */
  closeNow(reason?: TidemarkError): Promise<void> {
    const { opened } = this;
    if (opened !== null) {
      this.#removeEntry();
      void this.#trackClose(this.#shut(opened, reason));
    }
    return this.#closing ?? Promise.resolve();
  }

  /** Empties the slots of a node that stops. It closes their volumes once all openings have ended. */
  static async closeAll(slots: readonly VolumeSlot<Occupant>[]): Promise<void> {
    const openings = slots.flatMap(
      (slot) => slot.#entry?.opening.then((opened) => () => slot.#shut(opened)) ?? [],
    );
    for (const slot of slots) {
      slot.#removeEntry();
      slot.endLoan();
    }
    const results = await Promise.allSettled(openings);
    await Promise.allSettled([
      ...results.map((result) => (result.status === 'fulfilled' ? result.value() : null)),
      ...slots.map((slot) => slot.#closing),
    ]);
  }

  #removeEntry(): void {
    if (this.#entry !== null) this.#owner.onLeaving();
    this.#entry = null;
  }

  async #shut({ engine, log }: Occupant, reason?: TidemarkError): Promise<void> {
    const mayKeepLeases = this.#owner.mayKeepLeases();
    await engine.close(reason);
    await log.close(mayKeepLeases);
  }

  #trackClose(closing: Promise<void>): Promise<void> {
    this.#closing = closing
      .catch((error: unknown) => this.#owner.onCloseFailed(error))
      .finally(() => {
        this.#closing = null;
        this.#reportIfVacant();
      });
    return this.#closing;
  }

  /** Calls `act` at a time when no opening is in progress. */
  async #afterOpening<Result>(act: () => Promise<Result>): Promise<Result> {
    while (this.#entry?.state.kind === 'opening') await this.#entry.opening.catch(() => undefined);
    this.#owner.requireRunning();
    return act();
  }

  #running(by: Transition): SlotTurn | undefined {
    return this.#turns.find((turn) => turn.by === by && turn.stage === 'running');
  }

  #startTurns(): void {
    const running = this.#turns.filter(({ stage }) => stage === 'running').map(({ by }) => by);
    const queued: Transition[] = [];
    for (const turn of this.#turns.filter(({ stage }) => stage === 'queued')) {
      if (mustWait(turn.by, running, queued)) {
        queued.push(turn.by);
        continue;
      }
      running.push(turn.by);
      turn.stage = 'running';
      turn.start();
    }
  }

  #reportIfVacant(): void {
    const isEmpty = this.#entry === null && this.#closing === null && this.#loan === null;
    if (isEmpty && this.#keeps === 0 && this.#turns.length === 0) this.#owner.onVacant();
  }
}
