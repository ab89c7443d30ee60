/**
 * Collects the records of one commit of the primary region until its end arrives. A large commit moves to a
 * scratch file, and is then sent inside a span of this region's own log.
 */
import { deferred } from '../../../../src/base/cleanup.ts';
import { type HistoryRecord, historyRecordBytes } from '../../../../src/log/history-records.ts';
import type { PageChange } from '../../../../src/log/record.ts';
import { packChanges, unpackChanges } from '../../../engine/mtr-packing.ts';
import { ByteFile } from '../../../engine/scratch/byte-file.ts';
import type { ScratchSpace } from '../../../engine/scratch/scratch-space.ts';
import type { VolumeLog } from '../../../log/volume-log.ts';

const PART_RECORDS = 256;
/** The memory that a record takes beyond its bytes. */
const RECORD_OVERHEAD_BYTES = 200;

/** Returns where to put a commit that takes this much memory, or null to keep it there. */
export type SpillRule = (bytes: number) => ScratchSpace | null;

export class CommitSpool {
  readonly #spillsTo: SpillRule;
  /** The records that are not in the file. */
  #records: HistoryRecord[] = [];
  #bytes = 0;
  #count = 0;
  #highestPage = 0;
  #file: ByteFile | null = null;
  /** The size of each part in the file. */
  #partBytes: number[] = [];

  constructor(spillsTo: SpillRule) {
    this.#spillsTo = spillsTo;
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  /** True if the commit is too large for an ordinary MTR. */
  get isLarge(): boolean {
    return this.#file !== null;
  }

  /** Throws TOO_LARGE if the scratch space is full. The spool must then be cleared. */
  add(record: HistoryRecord): void {
    this.#records.push(record);
    this.#count += 1;
    this.#bytes += historyRecordBytes(record) + RECORD_OVERHEAD_BYTES;
    this.#highestPage = Math.max(this.#highestPage, record.page);
    const space = this.#file === null ? this.#spillsTo(this.#bytes) : null;
    if (space !== null) this.#file = new ByteFile(space);
    while (this.#file !== null && this.#records.length >= PART_RECORDS) {
      const packed = packChanges(this.#records.splice(0, PART_RECORDS));
      this.#file.write(packed, this.#file.sizeBytes);
      this.#partBytes.push(packed.length);
    }
  }

  /** Submits the commit, and empties the spool. If a large one is rejected, the log must be closed. */
  async submitTo(log: VolumeLog): Promise<void> {
    const [file, records, partBytes] = [this.#file, this.#records, this.#partBytes];
    const size = { count: this.#count, highestPage: this.#highestPage };
    this.#file = null;
    this.clear();
    using _ = deferred(() => file?.close());
    if (file === null) log.submit({ changes: records });
    else await log.submitLarge({ ...size, parts: partsOf(file, partBytes, records) });
  }

  clear(): void {
    this.#file?.close();
    this.#file = null;
    this.#records = [];
    this.#partBytes = [];
    this.#bytes = 0;
    this.#count = 0;
    this.#highestPage = 0;
  }
}

function* partsOf(
  file: ByteFile,
  partBytes: readonly number[],
  rest: readonly PageChange[],
): Generator<readonly PageChange[]> {
  let offset = 0;
  for (const length of partBytes) {
    const packed = new Uint8Array(length);
    file.read(packed, offset);
    offset += length;
    yield unpackChanges(packed);
  }
  yield rest;
}
