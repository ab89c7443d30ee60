/** The port to where backups lie: a bucket, or a directory. Keys are paths with `/`. */

export interface FolderListing {
  /** Names alone, in no order. */
  readonly objects: readonly string[];
  readonly folders: readonly string[];
}

/** Every call ends within a bounded time, and rejects with a TidemarkError. */
export interface ObjectStore {
  /** For people; it holds no secret. */
  readonly url: string;
  /** Whole or not at all. */
  put(key: string, bytes: Uint8Array): Promise<void>;
  /** null: there is none. */
  get(key: string): Promise<Uint8Array | null>;
  /** What lies directly in the folder. It may be out of date, either way. */
  list(folder: string): Promise<FolderListing>;
  /** What is not there is deleted already. */
  delete(key: string): Promise<void>;
  close(): void;
}
