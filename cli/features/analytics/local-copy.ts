/** Keeps a copy in step with its volume (docs/guides/analytics.md). */
import { Readable } from 'node:stream';
import {
  BrokenStream,
  type ChangesQuery,
  followChanges,
  type ReceivedLines,
} from '../../../client/features/changes/remote.ts';
import { Reconnects } from '../../../client/features/changes/reconnect.ts';
import type { Target } from '../../../client/remote/target.ts';
import {
  type ChangeCursor,
  formatCursor,
  parseCursor,
} from '../../../compute-node/features/changes/format/cursor.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { CHANGE_STREAM_RECONNECTS, hasCodeIn } from '../../../src/base/retry-codes.ts';
import type { OutputStream } from '../../terminal/context.ts';
import { pointInTimeText } from '../../terminal/points-in-time.ts';
import { printableLine } from '../../terminal/width.ts';
import { OutOfStep } from './copied-table.ts';
import { CopyFile, type CopyState } from './copy-file.ts';
import { CopyWriter, isLoaded } from './copy-writer.ts';
import type { DuckSession } from './duckdb.ts';
import { LoadProgress } from './load-progress.ts';

export const RUN_AGAIN = 'Run the command again to continue from the last saved point.';
/** A chunk has up to 64 KiB. */
const READ_AHEAD_CHUNKS = 256;

/** The errors after which only a new load helps. */
const RELOAD_REASONS: Readonly<Record<string, string>> = {
  GONE: 'the copy is older than the history window',
  VOLUME_DROPPED: 'the copy belongs to another volume',
  CUT: 'the volume never had the state of the copy',
};

export interface CopyOptions {
  /** Its `volume` is a plain name. */
  readonly target: Target;
  /** The point in time, or null for the newest commit. */
  readonly when: string | null;
  readonly selection: readonly string[];
  readonly path: string;
  readonly isDefaultPath: boolean;
  readonly stderr: OutputStream;
}

export class LocalCopy {
  readonly #options: CopyOptions;
  readonly #file: CopyFile;
  readonly #progress: LoadProgress;
  /** A relative point in time is resolved only once. */
  #past: ChangeCursor | null = null;
  /** The cursor that was last named to the user. */
  #named: string | null = null;

  constructor(options: CopyOptions) {
    this.#options = options;
    this.#file = new CopyFile(options.path, options.isDefaultPath, this.say);
    this.#progress = new LoadProgress(options.stderr, options.target);
  }

  get path(): string {
    return this.#file.path;
  }

  readonly say = (text: string): void => {
    this.#progress.clear();
    this.#options.stderr.write(`${printableLine(text)}\n`);
  };

  readonly sayOutage = ({ message }: TidemarkError): void => this.say(`${message}; reconnecting`);

  /** Attaches the copy for reading, with everything that was acknowledged before this call. */
  async attach(reader: DuckSession, signal: AbortSignal): Promise<CopyState> {
    const wanted = await this.#wanted(signal);
    await this.#file.prepare();
    // Another process may change the copy between an update and the next attachment.
    for (let proven = formatCursor(wanted); ; proven = await this.#update(wanted, signal)) {
      const state = await this.#file.attach(reader, 'READ_ONLY', signal);
      if (state.cursor === proven && this.#hasSelection(state) && hasColumnRules(state)) {
        this.#name(proven);
        return state;
      }
      await this.detach(reader);
    }
  }

  detach(reader: DuckSession): Promise<void> {
    return this.#file.detach(reader);
  }

  /** Resolves when the volume has left the state that was last attached. The file is free meanwhile. */
  async untilChanged(signal: AbortSignal): Promise<void> {
    const from = this.#named ?? undefined;
    try {
      for await (const { text, cursor } of this.#stream({ from, net: true }, signal))
        if (cursor !== from || /^\{"kind":"(?!heartbeat)/m.test(text)) return;
    } catch (error) {
      if (reloadReason(error) === undefined) throw error;
    }
  }

  async #wanted(signal: AbortSignal): Promise<ChangeCursor> {
    const { target, when } = this.#options;
    if (when === null) return startOfStream(target, undefined, signal);
    this.#past ??= await startOfStream(target, when, signal).catch((error: unknown) => {
      if (!isTidemarkError(error, 'GONE')) throw error;
      throw new TidemarkError('GONE', `${target.volume}@${when} is older than the history window`, {
        cause: error,
        nextStep:
          'If it is a snapshot, analyze a clone of it (`tidemark clone`). Otherwise choose a later point in time.',
      });
    });
    return this.#past;
  }

  /** Brings the copy to `wanted` or, unless that lies in the past, beyond it. Returns the copy's cursor. */
  async #update(wanted: ChangeCursor, signal: AbortSignal): Promise<string> {
    let refused: { readonly cursor: string | null; readonly reason: string } | null = null;
    const reconnects = new Reconnects('command', this.sayOutage);
    let reached: string | null = null;
    for (;;) {
      let writer = null as CopyWriter | null;
      try {
        return await this.#file.write(signal, (session, state) => {
          writer = new CopyWriter(session, state, this.say);
          const reason =
            refused?.cursor === state.cursor ? refused.reason : this.#whyNotUsable(state, wanted);
          return this.#feed(writer, reason, wanted, signal);
        });
      } catch (error) {
        signal.throwIfAborted();
        const cursor = writer?.cursor ?? null;
        if (cursor !== reached) reconnects.noteProgress();
        reached = cursor;
        const reason = reloadReason(error);
        if (reason !== undefined && refused === null) refused = { cursor, reason };
        else if (!(error instanceof TidemarkError)) throw this.#file.failure(error);
        else if (reason === undefined && !hasCodeIn(error, CHANGE_STREAM_RECONNECTS)) throw error;
        else await reconnects.pauseAfter(withOwnAdvice(error), signal);
      } finally {
        this.#progress.clear();
      }
    }
  }

  /** Applies the stream to the copy and returns its cursor. If `reason` is not null, a new load replaces the copy. */
  async #feed(
    writer: CopyWriter,
    reason: string | null,
    first: ChangeCursor,
    signal: AbortSignal,
  ): Promise<string> {
    const { target, path, selection } = this.#options;
    // During the wait for the file, `first` may have expired, or its name may have passed to a volume with other LSNs.
    const isSameLog = reason === null && parseCursor(writer.cursor ?? '')?.volume === first.volume;
    const wanted = isSameLog ? first : await this.#wanted(signal);
    let from = writer.cursor ?? '';
    if (reason !== null) {
      from = formatCursor({ ...wanted, snapshot: [] });
      this.say(`Loading ${target.volume} into ${path}, because ${reason}.`);
      await writer.clear(selection);
    } else if (!isLoaded(writer)) this.say(`Resuming the load of ${target.volume} into ${path}.`);
    for await (const { text } of readAhead((stop) => this.#stream({ from, net: true }, stop), signal)) {
      if (await writer.apply(text, wanted.lsn)) break;
      if (!isLoaded(writer)) this.#progress.update(writer.layouts);
    }
    return writer.cursor as string;
  }

  #whyNotUsable(state: CopyState, wanted: ChangeCursor): string | null {
    const cursor = parseCursor(state.cursor ?? '');
    if (cursor === null) return 'there is no copy yet';
    if (!this.#hasSelection(state)) return 'the copy has another selection of tables';
    if (!hasColumnRules(state)) return 'an earlier release made the copy';
    const isAtPoint = formatCursor({ ...cursor, snapshot: null }) === formatCursor(wanted);
    return this.#options.when === null || isAtPoint ? null : 'the copy shows another point in time';
  }

  #hasSelection({ selection }: CopyState): boolean {
    return JSON.stringify(selection) === JSON.stringify(this.#options.selection);
  }

  #stream(query: ChangesQuery, signal: AbortSignal): AsyncGenerator<ReceivedLines> {
    const { target, selection } = this.#options;
    return followChanges(target, target.volume, { ...query, table: selection }, this.sayOutage, signal);
  }

  #name(cursor: string): void {
    const { lsn, micros } = parseCursor(cursor) as ChangeCursor;
    if (cursor !== this.#named)
      this.say(`The copy shows ${this.#options.target.volume}@${pointInTimeText(lsn, micros)}.`);
    this.#named = cursor;
  }
}

/** The first line of a stream is a heartbeat that names its starting point. */
async function startOfStream(
  target: Target,
  from: string | undefined,
  signal: AbortSignal,
): Promise<ChangeCursor> {
  try {
    for await (const { text } of followChanges(target, target.volume, { from }, () => {}, signal))
      if (text !== '')
        return parseCursor(JSON.parse(text.slice(0, text.indexOf('\n'))).cursor) as ChangeCursor;
  } catch (error) {
    throw error instanceof BrokenStream ? withOwnAdvice(error) : error;
  }
  throw new TidemarkError('INTERNAL', 'the change stream ended without an error');
}

/** Lets the compute node decode while DuckDB writes. Leaving the loop ends the stream at once. */
async function* readAhead<T>(
  open: (signal: AbortSignal) => AsyncIterable<T>,
  signal: AbortSignal,
): AsyncGenerator<T> {
  const stop = new AbortController();
  const abort = (): void => stop.abort(signal.reason);
  signal.throwIfAborted();
  signal.addEventListener('abort', abort);
  try {
    yield* Readable.from(open(stop.signal), { highWaterMark: READ_AHEAD_CHUNKS });
  } finally {
    signal.removeEventListener('abort', abort);
    stop.abort();
  }
}

/** The stream's own advice is for consumers that keep a cursor themselves. */
function withOwnAdvice(error: TidemarkError): TidemarkError {
  return new TidemarkError(error.code, error.message, { cause: error, nextStep: RUN_AGAIN });
}

/** Release 0.4.0 stored no collations, and a stream repeats a table's definition only in a snapshot. */
function hasColumnRules({ tables }: CopyState): boolean {
  return tables.every(({ columns }) => columns.every((column) => 'collation' in column));
}

function reloadReason(error: unknown): string | undefined {
  if (error instanceof OutOfStep) return error.message;
  return error instanceof TidemarkError ? RELOAD_REASONS[error.code] : undefined;
}
