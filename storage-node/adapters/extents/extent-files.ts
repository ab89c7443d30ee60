/**
 * The append-only files of a node's segments. An *extent* is a chunk, or a run of bodies, in such a file.
 *
 * Invariants
 * 1. An append resolves only when its bytes and its file's name are durable.
 * 2. No sector is written twice, and a file from before the start is never continued. A power cut can therefore tear only
 *    bytes to which nothing points.
 * 3. File numbers are random, so a pointer that damage revives finds no file instead of another one.
 * 4. Lost bytes are read as zeros, which every reader treats as damage.
 */
import { KIB } from '../../../src/base/limits.ts';
import type { Random } from '../../../src/env/env.ts';
import type { PgIndex, VolumeId } from '../../../src/log/lsn.ts';
import type { PageRows } from '../../../src/log/page-rows.ts';
import type { ExtentDisk } from './extent-disk.ts';
import { type Place, parseFileName } from './format.ts';
import { type ExtentFile, SegmentFiles, type Stream, segmentIdOf } from './segment-files.ts';

/** One read may skip this much between two bodies, because a second read costs more than the copy. */
const MAX_GAP_BYTES = 32 * KIB;
/** A start looks at this many files at a time. */
const FILES_PER_STEP = 64;

export interface Extent {
  readonly file: ExtentFile;
  readonly offset: number;
}

/** The appends that share one write. */
interface Write {
  readonly offset: number;
  readonly parts: Uint8Array[];
}

interface ExtentFilesOptions {
  readonly disk: ExtentDisk;
  readonly random: Pick<Random, 'next'>;
  /** A file gets no further append once it has this size. */
  readonly fileBytes: number;
  readonly onAppend: (sizeBytes: number, stream: Stream) => void;
}

export class ExtentFiles {
  readonly segments = new Map<string, SegmentFiles>();
  /** Counts the deletions of files. */
  removals = 0;
  readonly disk: ExtentDisk;
  readonly #options: ExtentFilesOptions;
  readonly #waiting = new Map<ExtentFile, Write>();
  readonly #padding: Uint8Array;
  /** Resolves when all writes so far are durable. After a failure, it stays rejected. */
  #written: Promise<void> = Promise.resolve();

  constructor(options: ExtentFilesOptions) {
    this.#options = options;
    this.disk = options.disk;
    this.#padding = new Uint8Array(options.disk.sectorBytes);
  }

  async load(): Promise<void> {
    const found = (await this.disk.names()).flatMap((name) => parseFileName(name) ?? []);
    const files = found.map(({ volume, pg, file }) => this.segment(volume, pg).fileOf(file));
    for (let at = 0; at < files.length; at += FILES_PER_STEP) {
      await Promise.all(
        files.slice(at, at + FILES_PER_STEP).map(async (file) => {
          file.sizeBytes = await this.disk.sizeOf(file.name);
        }),
      );
    }
  }

  /** Returns the segment of a store key, or null if it has no files. */
  segmentOf(key: Uint8Array): SegmentFiles | null {
    return this.segments.size === 0 ? null : (this.segments.get(segmentIdOf(key)) ?? null);
  }

  /** Returns the segment, which the caller must give a file at once if it has none. */
  segment(volume: VolumeId, pg: PgIndex): SegmentFiles {
    const fresh = new SegmentFiles(volume, pg);
    const segment = this.segments.get(fresh.id) ?? fresh;
    this.segments.set(segment.id, segment);
    return segment;
  }

  *all(): Generator<ExtentFile> {
    for (const { files } of this.segments.values()) yield* files.values();
  }

  /** Assigns the place at once. The caller must wait for `written` before it stores a pointer or a row. */
  append(
    segment: SegmentFiles,
    stream: Stream,
    parts: readonly Uint8Array[],
  ): Extent & { readonly written: Promise<void> } {
    const file = this.#growingFile(segment, stream);
    const offset = file.sizeBytes;
    const write = this.#waiting.get(file) ?? this.#queueWrite(file);
    for (const part of parts) {
      write.parts.push(part);
      file.sizeBytes += part.length;
    }
    this.#options.onAppend(file.sizeBytes - offset, stream);
    return { file, offset, written: file.written };
  }

  /** Returns zeros if the file is unknown, and null after an I/O error. */
  async read(segment: SegmentFiles, { file, offset, sizeBytes }: Place): Promise<Uint8Array | null> {
    const name = segment.files.get(file)?.name;
    return name === undefined ? new Uint8Array(sizeBytes) : this.disk.read(name, offset, sizeBytes);
  }

  /** Passes `take` the body of each row, with one read for each run of neighbours. It leaves out those that are unreadable. */
  async readBodies(
    segment: SegmentFiles,
    rows: PageRows,
    take: (index: number, body: Uint8Array) => void,
  ): Promise<void> {
    const readRun = async (run: readonly number[], offset: number, end: number): Promise<void> => {
      const bytes = await this.read(segment, {
        file: rows.fileAt(run[0] as number),
        offset,
        sizeBytes: end - offset,
      });
      for (const i of run) {
        const [start, sizeBytes] = [rows.offsetAt(i), rows.sizeAt(i)];
        if (bytes !== null)
          take(i, new Uint8Array(bytes.buffer, bytes.byteOffset + start - offset, sizeBytes));
        // A bad sector must not take its neighbours with it.
        else if (run.length > 1) await readRun([i], start, start + sizeBytes);
      }
    };
    const order: number[] = [];
    for (let i = 0; i < rows.length; i += 1) order.push(i);
    order.sort((a, b) => rows.fileAt(a) - rows.fileAt(b) || rows.offsetAt(a) - rows.offsetAt(b));
    const reads: Promise<void>[] = [];
    for (let from = 0, to = 0; from < order.length; from = to) {
      const [file, offset] = [rows.fileAt(order[from] as number), rows.offsetAt(order[from] as number)];
      let end = offset;
      for (; to < order.length; to += 1) {
        const i = order[to] as number;
        if (rows.fileAt(i) !== file || rows.offsetAt(i) > end + MAX_GAP_BYTES) break;
        end = Math.max(end, rows.offsetAt(i) + rows.sizeAt(i));
      }
      reads.push(readRun(order.slice(from, to), offset, end));
    }
    await Promise.all(reads);
  }

  /** Deletes a retired file. */
  async remove(file: ExtentFile): Promise<void> {
    const { segment } = file;
    this.removals += 1;
    segment.files.delete(file.number);
    if (segment.files.size === 0) this.segments.delete(segment.id);
    await this.disk.remove(file.name);
  }

  #growingFile(segment: SegmentFiles, stream: Stream): ExtentFile {
    const { random, fileBytes } = this.#options;
    const growing = segment.growing[stream];
    if (growing !== undefined && !growing.isRetired && growing.sizeBytes < fileBytes) return growing;
    let number: number;
    do number = 1 + Math.floor(random.next() * 0xffff_ffff);
    while (segment.files.has(number));
    const file = segment.fileOf(number);
    segment.growing[stream] = file;
    return file;
  }

  /** One write runs at a time, so a hung disk occupies one thread. The appends that arrive meanwhile share the next. */
  #queueWrite(file: ExtentFile): Write {
    const write: Write = { offset: file.sizeBytes, parts: [] };
    this.#waiting.set(file, write);
    this.#written = this.#written.then(async () => {
      this.#waiting.delete(file);
      const sizeBytes = file.sizeBytes - write.offset;
      const { sectorBytes } = this.disk;
      const padding = this.#padding.subarray(0, (sectorBytes - (sizeBytes % sectorBytes)) % sectorBytes);
      file.sizeBytes += padding.length;
      await this.disk.append(file.name, write.offset, [...write.parts, padding]);
    });
    // Those who wait for the append handle its failure.
    this.#written.catch(() => undefined);
    file.written = this.#written;
    return write;
  }
}
