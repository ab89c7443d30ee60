/** Runs the tasks of one stream: it decodes them, encodes the changes, and cuts the lines into chunks. */
import type { State } from '../../../../src/backup/piece.ts';
import { readSteps } from '../../../../src/backup/steps.ts';
import { KIB } from '../../../../src/base/limits.ts';
import type { ScratchSpace } from '../../../engine/scratch/scratch-space.ts';
import type { ChangeCursor, SnapshotPath } from '../format/cursor.ts';
import { DebeziumEncoder } from '../format/debezium.ts';
import type { ChangeEncoder, CommitStart, DecodedChange } from '../format/encoder.ts';
import { ReplayEncoder } from '../format/replay.ts';
import { SummaryEncoder } from '../format/summary.ts';
import { TidemarkEncoder } from '../format/tidemark.ts';
import type { CatalogReader } from './catalog.ts';
import { ChangeDecoder } from './decoder.ts';
import type { DecoderOutput, DecoderTask, StreamStart } from './messages.ts';
import type { FetchPages } from './pages.ts';

/** Output is sent once it has this many characters. A snapshot part is one such chunk. */
const CHUNK_LENGTH = 128 * KIB;
const UTF8 = new TextEncoder();

export class LineProducer {
  readonly #decoder: ChangeDecoder;
  readonly #encoder: ChangeEncoder;
  #cursor: ChangeCursor;
  #text = '';

  /** Throws BAD_REQUEST for an unknown table or snapshot path. */
  constructor(start: StreamStart, catalogs: CatalogReader, fetch: FetchPages, scratch: ScratchSpace) {
    const { cursor, tables, volumeName } = start;
    this.#cursor = cursor;
    this.#encoder = encoderFor(start);
    this.#decoder = new ChangeDecoder({
      catalogs,
      fetch,
      scratch,
      lsn: cursor.lsn,
      tables,
      isOfClone: start.isOfClone === true,
      isPhysical: start.format.kind === 'replay',
    });
    this.#decoder.requireTables(start.requiredTables ?? [], volumeName);
    if (cursor.snapshot !== null) this.#decoder.requirePath(cursor.snapshot);
  }

  /** Yields the task's output. The last one has `hasMore` false. */
  *run(task: DecoderTask): Generator<DecoderOutput> {
    const decoder = this.#decoder;
    if (task.kind === 'snapshot' && this.#cursor.snapshot !== null) {
      yield* this.#snapshot(this.#cursor.snapshot);
    } else if (task.kind === 'opening') {
      // Without a changed page, this only moves the decoder's read point.
      Array.from(decoder.jump(task.state.lsn, new Set()));
      this.#cursor = this.#cursorAt(task.state);
    } else if (task.kind === 'jump') {
      yield* this.#commit(
        task.cause,
        task.state,
        decoder.jump(task.state.lsn, new Set(task.pages), task.isCommit),
        task.volume,
      );
    } else if (task.kind === 'commits') {
      const steps = [...readSteps(task.steps)];
      for (const [index, step] of steps.entries()) {
        decoder.prefetch(steps, index);
        yield* this.#commit('write', step, decoder.commit(step));
        if (this.#encoder.problem !== null) break;
        if (this.#text.length >= CHUNK_LENGTH) yield this.#output(false, true);
      }
    }
    yield this.#output(false, false);
  }

  *#commit(
    cause: CommitStart['cause'],
    state: State,
    changes: Iterable<DecodedChange>,
    volume = this.#cursor.volume,
  ): Generator<DecoderOutput> {
    this.#encoder.begin({ cause, lsn: state.lsn, micros: state.micros });
    for (const change of changes) {
      if (this.#text.length >= CHUNK_LENGTH) yield this.#output(true, true);
      this.#text += this.#encoder.change(change);
    }
    this.#end({ ...this.#cursorAt(state), volume });
  }

  *#snapshot(from: SnapshotPath): Generator<DecoderOutput> {
    const { lsn, micros } = this.#cursor;
    const part = { cause: 'snapshot', lsn, micros } as const;
    this.#encoder.begin(part);
    for (const [path, change] of this.#decoder.snapshot(from)) {
      if (path !== null && this.#text.length >= CHUNK_LENGTH) {
        this.#end({ ...this.#cursor, snapshot: path() });
        if (this.#encoder.problem !== null) return;
        yield this.#output(false, true);
        this.#encoder.begin(part);
      }
      this.#text += this.#encoder.change(change);
    }
    this.#end({ ...this.#cursor, snapshot: null });
  }

  #cursorAt({ lsn, micros }: State): ChangeCursor {
    return { volume: this.#cursor.volume, lsn, micros, snapshot: null };
  }

  #end(cursor: ChangeCursor): void {
    this.#cursor = cursor;
    this.#text += this.#encoder.end(cursor);
  }

  #output(isInCommit: boolean, hasMore: boolean): DecoderOutput {
    const bytes = UTF8.encode(this.#text);
    this.#text = '';
    const problem = hasMore ? null : this.#encoder.problem;
    return { kind: 'output', bytes, cursor: this.#cursor, isInCommit, hasMore, problem };
  }
}

function encoderFor({ format, volumeName, cursor }: StreamStart): ChangeEncoder {
  if (format.kind === 'debezium') return new DebeziumEncoder(format, volumeName, cursor);
  if (format.kind === 'replay') return new ReplayEncoder();
  return format.kind === 'summary' ? new SummaryEncoder() : new TidemarkEncoder();
}
