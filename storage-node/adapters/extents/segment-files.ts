/** What a node keeps in memory about the files of its segments. A segment without files has no page maps either. */
import type { Lsn, PgIndex, VolumeId } from '../../../src/log/lsn.ts';
import { extend, setUint32 } from '../../core/api/key-bytes.ts';
import { KIND, SegmentKeys, segmentPrefix } from '../../core/api/keys.ts';
import { formatFileName, type Summary } from './format.ts';

/** Data that a collector has `moved` tends to live longer than `new` data, so the two never share a file. */
export type Stream = 'new' | 'moved';

export class ExtentFile {
  readonly segment: SegmentFiles;
  readonly number: number;
  readonly name: string;
  /** This includes the appends in flight. It is 0 if the file is missing. */
  sizeBytes = 0;
  /** The summary in LevelDB, or null if no row has pointed to the file. */
  summary: Summary | null = null;
  /** True from the start that finds the file too short for its summary until its pages are repaired. */
  isLost = false;
  /** True while the collector clears the file, and once it is deleted. Nothing new may point to it then. */
  isRetired = false;
  /** Resolves when the newest append is durable. */
  written: Promise<void> = Promise.resolve();

  constructor(segment: SegmentFiles, number: number) {
    this.segment = segment;
    this.number = number;
    this.name = formatFileName({ volume: segment.volume, pg: segment.pg, file: number });
  }

  get summaryKey(): Uint8Array {
    return this.segment.keyOf('file', this.number);
  }
}

export class SegmentFiles {
  readonly volume: VolumeId;
  readonly pg: PgIndex;
  readonly id: string;
  readonly keys: SegmentKeys;
  readonly files = new Map<number, ExtentFile>();
  /** The files that take appends. A file from before the start never does. */
  readonly growing: { [Name in Stream]?: ExtentFile | undefined } = {};
  /** The sizes of the chunks that are known to be in extents, by their keys' LSNs. */
  readonly chunkBytes = new Map<Lsn, number>();
  /** An estimate of the bytes that have died since the collector last counted. It only decides when to count again. */
  #freedBytes = 0;

  constructor(volume: VolumeId, pg: PgIndex) {
    this.volume = volume;
    this.pg = pg;
    this.keys = new SegmentKeys(volume, pg);
    this.id = segmentIdOf(this.keys.pagePrefix);
  }

  get sizeBytes(): number {
    let bytes = 0;
    for (const { sizeBytes } of this.files.values()) bytes += sizeBytes;
    return bytes;
  }

  /** Returns whether the dead bytes may exceed this share of the files. */
  mayHaveFreed(share: number): boolean {
    return this.#freedBytes > this.sizeBytes * share;
  }

  /** `bytes` is negative if they turn out to be live. Without it, the amount is unknown. */
  noteFreed(bytes = Number.POSITIVE_INFINITY): void {
    this.#freedBytes = Math.max(0, this.#freedBytes + bytes);
  }

  noteCounted(): void {
    this.#freedBytes = 0;
  }

  fileOf(number: number): ExtentFile {
    return this.files.getOrInsertComputed(number, () => new ExtentFile(this, number));
  }

  keyOf(kind: 'map' | 'file', number: number): Uint8Array {
    const key = extend(segmentPrefix(KIND[kind], this.volume, this.pg), 4);
    setUint32(key, key.length - 4, number);
    return key;
  }
}

/** Returns the part of a store key that names its segment. */
export function segmentIdOf(key: Uint8Array): string {
  return Reflect.apply(String.fromCharCode, null, key.subarray(1, key.indexOf(0) + 5));
}
