/**
 * Reads a volume's net changes on request, for a deployment's applier. One read may span failovers and
 * backtracks, so a row that was written and then repaired never appears in its first version.
 */
import type { State } from '../../src/backup/piece.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { MIB, sizeText } from '../../src/base/limits.ts';
import type { DurableEnd } from '../log/read/durable-end.ts';
import type { CommitReader, LogAdvance } from '../log/read/io/commit-reader.ts';
import type { DecoderOutput, StreamStart, ToDecoder } from './decoder/messages.ts';
import type { DecoderThread } from './decoder-threads.ts';
import type { StateReader } from './state-reader.ts';

/** A limited read ends at the first commit boundary after this many records or changed pages. */
const STEP_RECORDS = 20_000;
const STEP_PAGES = 2_000;
/** The memory for the changes of one read. */
const MAX_BYTES = 512 * MIB;

export interface NetStep {
  /** The changes, in the format of format/replay.ts. */
  readonly chunks: readonly Uint8Array[];
  readonly state: State;
}

export interface NetChangesParts {
  readonly commits: Pick<CommitReader, 'position' | 'next'>;
  readonly pages: Pick<StateReader, 'read' | 'stop'>;
  readonly thread: Pick<DecoderThread, 'request'>;
  readonly onClosed: () => Promise<void>;
}

/** After a failed call, the reader must be closed. */
export class NetChanges {
  readonly #parts: NetChangesParts;

  constructor(parts: NetChangesParts) {
    this.#parts = parts;
  }

  async begin(start: StreamStart, end: DurableEnd): Promise<void> {
    await this.#request(start, end);
  }

  /** Returns the changes up to `end`, or with `isLimited` up to an earlier commit. Rejects with TOO_LARGE. */
  async read(end: DurableEnd, isLimited: boolean): Promise<NetStep> {
    const { commits } = this.#parts;
    const pages = new Set<number>();
    while (commits.position.lsn < end.lsn) {
      const advances = await commits.next(end, true, isLimited ? STEP_RECORDS : undefined);
      for (const advance of advances) for (const page of pagesOf(advance)) pages.add(page);
      if (isLimited && advances.length > 0 && pages.size >= STEP_PAGES) break;
    }
    const state = commits.position;
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    let message: ToDecoder = { kind: 'jump', cause: 'write', state, pages: Uint32Array.from(pages) };
    for (; ; message = { kind: 'more' }) {
      const output = await this.#request(message, end);
      if (output.bytes.length > 0) chunks.push(output.bytes);
      bytes += output.bytes.length;
      if (bytes > MAX_BYTES)
        throw new TidemarkError('TOO_LARGE', `the changes to apply at once exceed ${sizeText(MAX_BYTES)}`);
      if (!output.hasMore) return { chunks, state };
    }
  }

  close(): Promise<void> {
    this.#parts.pages.stop();
    return this.#parts.onClosed();
  }

  #request(message: ToDecoder, end: DurableEnd): Promise<DecoderOutput> {
    const { thread, pages } = this.#parts;
    return thread.request(message, (lsn, numbers) => pages.read(end, lsn, numbers));
  }
}

function pagesOf(advance: LogAdvance): Iterable<number> {
  if (advance.kind === 'opening') return [];
  if (advance.kind === 'jump') return advance.pages;
  return advance.steps.flatMap(({ changes }) => changes.map(({ page }) => page));
}
