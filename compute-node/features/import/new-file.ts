/** A scratch file into which SQLite writes a new database. */
import { ScratchFile } from '../../../src/adapters/encryption/scratch-file.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { PlainFile } from '../../engine/worker/vfs/plain-file.ts';

export class NewFile implements PlainFile {
  readonly #file: ScratchFile;
  /** The cause of a failed write, which SQLite's own error does not include. */
  failure: TidemarkError | null = null;

  /** Creates the file, replacing any file at `path`. With `sizeBytes`, it continues the file that is there. */
  constructor(path: string, key: Uint8Array, sizeBytes?: number) {
    this.#file =
      sizeBytes === undefined
        ? ScratchFile.create(path, key)
        : ScratchFile.open(path, { key, sizeBytes }, 'r+');
  }

  get sizeBytes(): number {
    return this.#file.sizeBytes;
  }

  read(into: Uint8Array, offset: number): boolean {
    const done = this.#file.read(into, offset);
    into.fill(0, done);
    return done === into.length;
  }

  write(bytes: Uint8Array, offset: number): void {
    try {
      this.#file.write(bytes, offset);
    } catch (cause) {
      this.failure = new TidemarkError(
        'IO_ERROR',
        `a temporary file could not be written: ${(cause as Error).message}`,
        {
          cause,
          nextStep: 'Free up disk space on the compute node, or choose another disk with --temp-dir.',
        },
      );
      throw this.failure;
    }
  }

  truncate(sizeBytes: number): void {
    this.#file.truncate(sizeBytes);
  }

  close(): void {
    this.#file.close();
  }
}
