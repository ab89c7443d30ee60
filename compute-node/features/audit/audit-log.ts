/**
 * The audit log: one JSON line per action, in a file that is rotated by size. Writes are asynchronous and
 * never delay an action. If the disk falls too far behind, records are dropped, and a later line says how
 * many.
 */
import { type FileHandle, open, rename } from 'node:fs/promises';
import { goneIs } from '../../../src/adapters/file-errors.ts';
import type { Logger } from '../../../src/adapters/logger.ts';
import { MIB } from '../../../src/base/limits.ts';
import type { Act } from '../../server/http/request-observer.ts';

export interface AuditLogOptions {
  readonly path: string;
  /** At this size the file becomes PATH.1, PATH.1 becomes PATH.2, and so on. The oldest is deleted. */
  readonly maxFileBytes: number;
  /** Includes the text of statements as it was sent. Parameter values are never written. */
  readonly hasTexts: boolean;
  /** The limit on lines not yet written to disk. The default is 16 MiB. */
  readonly maxWaitingBytes?: number;
  readonly logger: Logger;
}

const OLD_FILES = 9;
const MAX_WAITING_BYTES = 16 * MIB;
const RETRY_MS = 1_000;

export class AuditLog {
  readonly hasTexts: boolean;
  readonly #options: AuditLogOptions;
  #file: FileHandle | null;
  #fileBytes: number;
  #waiting: string[] = [];
  #waitingBytes = 0;
  #lost = 0;
  #writing: Promise<void> | null = null;
  #isFailing = false;
  #isClosed = false;

  /** Rejects with the operating system's error if the file cannot be opened for writing. */
  static async open(options: AuditLogOptions): Promise<AuditLog> {
    const file = await openFile(options.path);
    return new AuditLog(options, file, (await file.stat()).size);
  }

  private constructor(options: AuditLogOptions, file: FileHandle, fileBytes: number) {
    this.hasTexts = options.hasTexts;
    this.#options = options;
    this.#file = file;
    this.#fileBytes = fileBytes;
  }

  record(act: Act): void {
    const line = `${JSON.stringify({ time: new Date(), ...act })}\n`;
    const { maxWaitingBytes = MAX_WAITING_BYTES } = this.#options;
    if (this.#isClosed || this.#waitingBytes + line.length > maxWaitingBytes) {
      this.#lost += 1;
      return;
    }
    this.#waiting.push(line);
    this.#waitingBytes += line.length;
    this.#writing ??= this.#write();
  }

  /** Writes the pending lines, unless the disk fails. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#writing;
    if (this.#lost > 0 && !this.#isFailing) await this.#append([]).catch(() => undefined);
    await this.#file?.close();
    this.#file = null;
  }

  /** Never rejects. */
  async #write(): Promise<void> {
    // Batch the records of one event loop iteration.
    await new Promise((resolve) => setImmediate(resolve));
    while (this.#waiting.length > 0) {
      const lines = this.#waiting;
      const bytes = this.#waitingBytes;
      this.#waiting = [];
      try {
        await this.#append(lines);
        this.#waitingBytes -= bytes;
        this.#isFailing = false;
      } catch (error) {
        this.#waiting = [...lines, ...this.#waiting];
        if (!this.#isFailing) {
          this.#options.logger.log('error', 'the audit log cannot be written; requests are still served', {
            error,
          });
        }
        this.#isFailing = true;
        if (this.#isClosed) break;
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS).unref());
      }
    }
    this.#writing = null;
  }

  async #append(lines: readonly string[]): Promise<void> {
    const { path, maxFileBytes } = this.#options;
    if (this.#fileBytes >= maxFileBytes) await this.#exchange();
    this.#file ??= await openFile(path);
    const lost = this.#lost;
    const gap = lost === 0 ? '' : `${JSON.stringify({ time: new Date(), lost })}\n`;
    const bytes = Buffer.from(lines.join('') + gap);
    const before = (await this.#file.stat()).size;
    try {
      await this.#file.appendFile(bytes);
    } catch (error) {
      // Remove a partial write, which the retry would otherwise duplicate.
      await this.#file.truncate(before).catch(() => undefined);
      throw error;
    }
    this.#fileBytes = before + bytes.length;
    this.#lost -= lost;
  }

  async #exchange(): Promise<void> {
    const { path } = this.#options;
    await this.#file?.close();
    this.#file = null;
    for (let i = OLD_FILES - 1; i >= 0; i -= 1) {
      const from = i === 0 ? path : `${path}.${i}`;
      await rename(from, `${path}.${i + 1}`).catch(goneIs(undefined));
    }
    this.#fileBytes = 0;
  }
}

/** Only the owner may read the file, because it reveals what each client did. */
function openFile(path: string): Promise<FileHandle> {
  return open(path, 'a', 0o600);
}
