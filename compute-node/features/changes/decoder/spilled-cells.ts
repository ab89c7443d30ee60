/** Sorts cells into groups in a scratch file, so that each group can be paired in memory. */
import { deserialize, serialize } from 'node:v8';
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import type { Cell } from '../../../engine/database-file/btree-page.ts';
import { ByteFile } from '../../../engine/scratch/byte-file.ts';
import type { ScratchSpace } from '../../../engine/scratch/scratch-space.ts';

/** A cell from before (0) or after (1) the step, with the text of its row's key. */
export type KeyedCell = readonly [side: 0 | 1, key: string, cell: Cell];

interface Group {
  waiting: KeyedCell[];
  waitingBytes: number;
  readonly extents: { readonly offset: number; readonly length: number }[];
}

/** The approximate memory overhead of one cell. */
const CELL_OVERHEAD_BYTES = 300;

export function memoryOf([, key, cell]: KeyedCell): number {
  return CELL_OVERHEAD_BYTES + 2 * key.length + cell.local.length;
}

/** Returns a copy that does not hold the cell's whole page in memory. */
export function detached(cell: Cell): Cell {
  return { ...cell, local: Buffer.from(cell.local) };
}

export class SpilledCells {
  readonly #file: ByteFile;
  readonly #groups: readonly Group[];
  readonly #maxWaitingBytes: number;

  /** The cells that are not written yet take about `maxBytes` of memory. The caller must call `close`. */
  constructor(scratch: ScratchSpace, groups: number, maxBytes: number) {
    this.#file = onDisk(() => new ByteFile(scratch));
    this.#groups = Array.from({ length: groups }, () => ({ waiting: [], waitingBytes: 0, extents: [] }));
    this.#maxWaitingBytes = maxBytes / groups;
  }

  /** Cells with the same hash join the same group. */
  add(hash: number, [side, key, cell]: KeyedCell): void {
    const group = this.#groups[hash % this.#groups.length] as Group;
    const kept: KeyedCell = [side, key, detached(cell)];
    group.waiting.push(kept);
    group.waitingBytes += memoryOf(kept);
    if (group.waitingBytes >= this.#maxWaitingBytes) this.#write(group);
  }

  *groups(): Generator<Iterable<KeyedCell>> {
    for (const group of this.#groups) this.#write(group);
    for (const group of this.#groups) yield this.#read(group);
  }

  close(): void {
    this.#file.close();
  }

  #write(group: Group): void {
    const bytes = serialize(group.waiting);
    const offset = this.#file.sizeBytes;
    onDisk(() => this.#file.write(bytes, offset));
    group.extents.push({ offset, length: bytes.length });
    group.waiting = [];
    group.waitingBytes = 0;
  }

  *#read({ extents }: Group): Generator<KeyedCell> {
    for (const { offset, length } of extents) {
      const bytes = Buffer.alloc(length);
      onDisk(() => this.#file.read(bytes, offset));
      yield* deserialize(bytes) as KeyedCell[];
    }
  }
}

/** A stream can resume once there is room, so a failure is reported as a transient one. */
function onDisk<T>(work: () => T): T {
  try {
    return work();
  } catch (cause) {
    if (!isTidemarkError(cause)) throw cause;
    throw new TidemarkError('UNAVAILABLE', `the compute node cannot sort a large commit: ${cause.message}`, {
      cause,
      nextStep: 'Correct that, then resume from the last cursor.',
    });
  }
}
