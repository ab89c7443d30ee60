/** Keeps a bounded number of files open. The least recently used one that is not in use gives way. */
import { type FileHandle, open } from 'node:fs/promises';

interface OpenFile {
  readonly handle: Promise<FileHandle>;
  users: number;
}

export class OpenFiles {
  readonly #maxFiles: number;
  readonly #flags: string | number;
  /** The least recently used file comes first. */
  readonly #files = new Map<string, OpenFile>();
  readonly #waiting: (() => void)[] = [];
  #isClosed = false;

  constructor(maxFiles: number, flags: string | number = 'r') {
    this.#flags = flags;
    this.#maxFiles = maxFiles;
  }

  /** Runs `work` with the open file. It waits while all places are taken by files in use. */
  async use<Result>(path: string, work: (handle: FileHandle) => Promise<Result> | Result): Promise<Result> {
    let file = this.#take(path);
    for (; file === null; file = this.#take(path)) await this.#released();
    let handle: FileHandle | null = null;
    try {
      handle = await file.handle;
      return await work(handle);
    } finally {
      if (handle === null && this.#files.get(path) === file) this.#files.delete(path);
      file.users -= 1;
      for (const wake of this.#waiting.splice(0)) wake();
    }
  }

  /** Closes the file once it is not in use. */
  async close(path: string): Promise<void> {
    while ((this.#files.get(path)?.users ?? 0) > 0) await this.#released();
    await this.#drop(path);
  }

  /** Later uses fail. */
  async closeAll(): Promise<void> {
    this.#isClosed = true;
    for (const path of [...this.#files.keys()]) await this.close(path);
  }

  #take(path: string): OpenFile | null {
    if (this.#isClosed) throw new Error('the store is closed');
    const file = this.#files.get(path) ?? this.#open(path);
    if (file === null) return null;
    this.#files.delete(path);
    this.#files.set(path, file);
    file.users += 1;
    return file;
  }

  #open(path: string): OpenFile | null {
    if (this.#files.size < this.#maxFiles) return { handle: open(path, this.#flags), users: 0 };
    for (const [other, { users }] of this.#files)
      if (users === 0) return { handle: this.#drop(other).then(() => open(path, this.#flags)), users: 0 };
    return null;
  }

  async #drop(path: string): Promise<void> {
    const file = this.#files.get(path);
    this.#files.delete(path);
    await (await file?.handle)?.close();
  }

  #released(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }
}
