/**
 * Rebuilds the pages of one state from a backup: it applies a base, then the pieces that follow it. The
 * backup may change meanwhile. If a piece is gone, merged or damaged, the replay takes another route if there
 * is one.
 *
 * Invariant: a commit is applied only to the state directly before it, verified by LSN and timestamp,
 * regardless of what the pieces' names claim.
 */
import { type Bound, Catalogue } from '../../../../src/backup/catalogue.ts';
import { type Piece, type State, totalBytes } from '../../../../src/backup/piece.ts';
import { readSteps } from '../../../../src/backup/steps.ts';
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import type { PageChange } from '../../../../src/log/record.ts';
import type { TransferProgress } from '../../../engine/api.ts';
import { readAhead } from '../archive/read-ahead.ts';
import type { ArchiveSurvey } from '../archive/volume-archive.ts';
import { stateText } from './choose.ts';

export interface PageSink {
  /** Discards all pages. */
  clear(): void;
  apply(changes: readonly PageChange[]): void;
}

interface ReplayWatch {
  readonly onProgress: (progress: TransferProgress) => void;
  /** Called for a piece that the store lists but that is unusable. */
  readonly onDamaged: (piece: Piece, why: string) => void;
}

/** Returns the state that the sink holds afterwards. Rejects with CORRUPT, WRONG_KEY or a store error. */
export function replay(
  survey: ArchiveSurvey,
  bound: Bound,
  sink: PageSink,
  watch: ReplayWatch,
): Promise<State> {
  return new Replay(survey, bound, sink, watch).run();
}

class Replay {
  readonly #survey: ArchiveSurvey;
  readonly #bound: Bound;
  readonly #sink: PageSink;
  readonly #watch: ReplayWatch;
  /** The state that the sink holds, or null if the sink is empty or a change is only partly applied. */
  #state: State | null = null;
  /** The number of pieces of the current route that have been applied. */
  #applied = 0;
  #progress = { doneBytes: 0, totalBytes: 0 };

  constructor(survey: ArchiveSurvey, bound: Bound, sink: PageSink, watch: ReplayWatch) {
    this.#survey = survey;
    this.#bound = bound;
    this.#sink = sink;
    this.#watch = watch;
  }

  async run(): Promise<State> {
    const { archive } = this.#survey;
    let { catalogue } = this.#survey;
    const unusable = new Set<string>();
    let why = 'a piece is missing';
    for (;;) {
      const onward = this.#state === null ? null : catalogue.routeOn(this.#state, this.#bound);
      const route = onward ?? catalogue.route(this.#bound);
      if (route === null) throw this.#damaged(catalogue, why);
      try {
        return await this.#follow(route);
      } catch (error) {
        const piece = route[this.#applied];
        if (!isTidemarkError(error, 'CORRUPT') || piece === undefined) throw error;
        why = error.message;
        unusable.add(piece.name);
        const listed = await archive.pieces();
        if (listed.some(({ name }) => name === piece.name)) this.#watch.onDamaged(piece, why);
        catalogue = new Catalogue(listed.filter(({ name }) => !unusable.has(name)));
      }
    }
  }

  async #follow(route: readonly Piece[]): Promise<State> {
    const { archive } = this.#survey;
    this.#applied = 0;
    this.#progress.totalBytes = this.#progress.doneBytes + totalBytes(route);
    this.#advance(0);
    for await (const log of readAhead(route, async (piece) =>
      piece.kind === 'log' ? archive.readLog(piece) : null,
    )) {
      const piece = route[this.#applied] as Piece;
      const next = route[this.#applied + 1];
      if (log === null) await this.#applyCopy(piece);
      else this.#applyLog(piece, log, next === undefined ? this.#bound : { by: 'lsn', value: next.from.lsn });
      this.#applied += 1;
    }
    return this.#state as State;
  }

  async #applyCopy(piece: Piece): Promise<void> {
    if (piece.kind === 'base' || piece.kind === 'snapshot') this.#sink.clear();
    else this.#requireAt(piece.from, piece);
    this.#state = null;
    for await (const part of this.#survey.archive.readCopy(piece)) {
      for (const { changes } of readSteps(part)) this.#sink.apply(changes);
      this.#advance(part.length);
    }
    this.#state = piece.to;
  }

  #applyLog(piece: Piece, log: Uint8Array, until: Bound): void {
    const enteredLsn = this.#state?.lsn ?? 0;
    let before = piece.from;
    for (const { changes, ...state } of readSteps(log)) {
      if (state[until.by] > until.value) break;
      if (state.lsn > enteredLsn) {
        this.#requireAt(before, piece);
        this.#state = null;
        this.#sink.apply(changes);
        this.#state = state;
      }
      before = state;
    }
    this.#advance(log.length);
  }

  #requireAt({ lsn, micros }: State, { name }: Piece): void {
    if (this.#state?.lsn === lsn && this.#state.micros === micros) return;
    throw new TidemarkError(
      'CORRUPT',
      `piece ${name} belongs to a different history than the preceding pieces`,
    );
  }

  #advance(bytes: number): void {
    this.#progress.doneBytes += bytes;
    this.#watch.onProgress({ ...this.#progress });
  }

  #damaged({ ranges }: Catalogue, why: string): TidemarkError {
    const { by, value } = this.#bound;
    const before = ranges.findLast(({ to }) => to[by] < value)?.to;
    const after = ranges.find(({ from }) => from[by] > value)?.from;
    const near = [before, after].flatMap((state) => (state === undefined ? [] : stateText(state)));
    return new TidemarkError(
      'CORRUPT',
      `the backup of '${this.#survey.archive.place.name}' is damaged: ${why}`,
      {
        nextStep:
          near.length === 0
            ? 'Recover that object from another copy of the backup.'
            : `Nearest points that can be restored without it: ${near.join(' and ')}.`,
      },
    );
  }
}
