/**
 * Copies an open volume's pages at one state from the storage nodes to the backup: either all pages, or those
 * that differ from an earlier state.
 */
import type { Piece, PieceShape, State } from '../../../../src/backup/piece.ts';
import { StepWriter } from '../../../../src/backup/steps.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { PageChange } from '../../../../src/log/record.ts';
import type { PageVersion } from '../../../../src/messages/pages.ts';
import type { AdministeredLog } from '../../../log/volume-log.ts';
import { type PageList, RetainedState } from '../../../timelines/retained-state.ts';
import type { VolumeArchive } from '../archive/volume-archive.ts';
import type { BackupContext } from './context.ts';

export interface CopyProgress {
  readonly donePages: number;
  readonly totalPages: number;
}

const READER_NAME = 'backup';
const COPY_ID_CHARS = 12;
const NEVER_WRITTEN = new Uint8Array(PAGE_SIZE_BYTES);

/** Only one copy may run at a time. A copy rejects with GONE if a state is no longer retained. */
export class PageCopies {
  readonly #context: BackupContext;
  readonly #log: AdministeredLog;
  readonly #archive: VolumeArchive;
  #progress: CopyProgress | null = null;

  constructor(context: BackupContext, log: AdministeredLog, archive: VolumeArchive) {
    this.#context = context;
    this.#log = log;
    this.#archive = archive;
  }

  get progress(): CopyProgress | null {
    return this.#progress;
  }

  /** `readLsn` may name a later state that shows the same pages. */
  all(kind: 'base' | 'snapshot', at: State, readLsn = at.lsn): Promise<Piece> {
    return this.#copy({ kind, from: at, to: at }, (state) => state.all(), readLsn);
  }

  differing(kind: 'rewind' | 'jump', from: State, to: State): Promise<Piece> {
    return this.#copy({ kind, from, to }, (state) => state.differing(from));
  }

  async #copy(
    shape: Pick<PieceShape, 'kind' | 'from' | 'to'>,
    choose: (state: RetainedState) => Promise<PageList>,
    readLsn = shape.to.lsn,
  ): Promise<Piece> {
    const state = await RetainedState.open(this.#context, this.#log, readLsn, READER_NAME);
    try {
      const parts = this.#parts(state, shape.to, await choose(state));
      return await this.#archive.putCopy(shape, this.#context.random.id(COPY_ID_CHARS), parts);
    } finally {
      this.#progress = null;
      await state.close();
    }
  }

  *#parts(state: RetainedState, at: State, list: PageList): Generator<() => Promise<Uint8Array>> {
    const { partPages } = this.#context.limits;
    for (let donePages = 0; donePages < list.length; donePages += partPages) {
      this.#progress = { donePages, totalPages: list.length };
      const pages = list.slice(donePages, partPages);
      yield async () =>
        new StepWriter().add({ ...at, changes: (await state.read(pages)).map(imageOf) }).bytes;
    }
  }
}

export function imageOf({ page, data }: PageVersion): PageChange {
  return { page, kind: 'image', body: data.length === 0 ? NEVER_WRITTEN : data };
}
