/**
 * Keeps a compute node away from a store that has had a backup, until that backup is seen in it. The mount point of a
 * missing share is an empty directory, in which the node would otherwise begin a second backup.
 *
 * Invariant: no call reaches the store before then. That includes reads, because "not found" would be a wrong answer.
 */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { FolderListing, ObjectStore } from '../../../src/env/object-store.ts';

export async function hasBackups(store: ObjectStore): Promise<boolean> {
  return (await store.list('v1')).folders.length > 0;
}

export class AwaitedStore implements ObjectStore {
  readonly url: string;
  readonly #store: ObjectStore;
  readonly #check: () => Promise<void>;
  /** Null after a failure, so that the next call looks again. */
  #arrival: Promise<void> | null = null;
  #problem: TidemarkError | null = null;

  /** `check` runs once the backup is there, and may reject to keep the node away. */
  constructor(store: ObjectStore, check: () => Promise<void>) {
    this.url = store.url;
    this.#store = store;
    this.#check = check;
  }

  /** Why the last look failed, or null if it succeeded or is the first. */
  get problem(): TidemarkError | null {
    return this.#problem;
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    await this.#arrived();
    return this.#store.put(key, bytes);
  }

  async get(key: string): Promise<Uint8Array | null> {
    await this.#arrived();
    return this.#store.get(key);
  }

  async list(folder: string, after?: string): Promise<FolderListing> {
    await this.#arrived();
    return this.#store.list(folder, after);
  }

  async delete(key: string): Promise<void> {
    await this.#arrived();
    return this.#store.delete(key);
  }

  close(): void {
    this.#store.close();
  }

  #arrived(): Promise<void> {
    this.#arrival ??= this.#look().catch((error: unknown) => {
      this.#arrival = null;
      if (isTidemarkError(error)) this.#problem = error;
      throw error;
    });
    return this.#arrival;
  }

  async #look(): Promise<void> {
    if (!(await hasBackups(this.#store))) {
      throw new TidemarkError('IO_ERROR', `the backup store ${this.url} is empty, but it had a backup`, {
        nextStep:
          'Mount it, at this path on every compute node, and the backup resumes by itself. If it is lost, begin a new backup: start once with --override-protection backup and a --backup.',
      });
    }
    await this.#check();
    this.#problem = null;
  }
}
