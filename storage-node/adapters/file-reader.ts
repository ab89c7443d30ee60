/** Reads parts of the files beside LevelDB. It keeps a bounded number of them open. */
import { readSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { fileError } from '../../src/adapters/file-errors.ts';
import { KIB } from '../../src/base/limits.ts';
import type { DiskThreads } from './disk-isolation.ts';
import { OpenFiles } from './open-files.ts';

/** A small read blocks the event loop while such reads are this fast on average, because a thread costs more. */
const BLOCKING = { bytes: 16 * KIB, meanMs: 0.2, outlierMs: 2, probeEvery: 64, meanOver: 16 };

/** File systems have many codes for damage, such as EUCLEAN and EBADMSG. These say nothing about the file's bytes. */
const NOT_OF_THE_FILE: ReadonlySet<string> = new Set([
  'EACCES',
  'EBADF',
  'EMFILE',
  'ENFILE',
  'ENOMEM',
  'EPERM',
]);

export class FileReader {
  readonly open: OpenFiles;
  readonly #threads: DiskThreads;
  #blockingMs = 0;
  #smallReads = 0;

  constructor(maxOpenFiles: number, threads: DiskThreads) {
    this.open = new OpenFiles(maxOpenFiles);
    this.#threads = threads;
  }

  /** Returns a new buffer, with zeros for the bytes that the file lacks. Returns null after an I/O error, which may pass. */
  async read(path: string, offset: number, length: number): Promise<Buffer | null> {
    const bytes = Buffer.allocUnsafeSlow(length);
    try {
      const bytesRead = await this.open.use(path, async (handle) =>
        this.#mayBlock(length)
          ? this.#readBlocking(handle, bytes, offset)
          : (await this.#threads.limitRead(() => handle.read(bytes, 0, length, offset))).bytesRead,
      );
      return bytes.fill(0, bytesRead);
    } catch (cause) {
      const { code = '', syscall } = cause as NodeJS.ErrnoException;
      if (code === 'ENOENT') return bytes.fill(0);
      if (code === 'EIO' || (syscall !== undefined && !NOT_OF_THE_FILE.has(code))) return null;
      throw fileError('reading the store failed', path, cause);
    }
  }

  #mayBlock(length: number): boolean {
    if (!this.#threads.mayBlock || length > BLOCKING.bytes) return false;
    return this.#blockingMs <= BLOCKING.meanMs || ++this.#smallReads % BLOCKING.probeEvery === 0;
  }

  #readBlocking({ fd }: FileHandle, bytes: Buffer, offset: number): number {
    const startMs = performance.now();
    const bytesRead = readSync(fd, bytes, 0, bytes.length, offset);
    const tookMs = Math.min(performance.now() - startMs, BLOCKING.outlierMs);
    this.#blockingMs += (tookMs - this.#blockingMs) / BLOCKING.meanOver;
    return bytesRead;
  }
}
