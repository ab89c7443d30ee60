/** Defines the port to backup storage, which is a bucket or a directory. Keys are `/`-separated paths. */

export interface FolderListing {
  /** The object names without their folder, in no particular order. */
  readonly objects: readonly string[];
  readonly folders: readonly string[];
}

/** Every call settles within a bounded time. A failed call rejects with a TidemarkError. */
export interface ObjectStore {
  /** The store's address for display. It contains no secrets. */
  readonly url: string;
  /** Writes the object atomically. */
  put(key: string, bytes: Uint8Array): Promise<void>;
  /** Returns the object, or null if it does not exist. */
  get(key: string): Promise<Uint8Array | null>;
  /**
   * Lists a folder's direct children. A stale listing may miss new objects or include deleted ones. The store may skip the
   * names up to `after`: a bucket with versioning otherwise passes over every object that was ever deleted there.
   */
  list(folder: string, after?: string): Promise<FolderListing>;
  /** Deletes the object. Deleting a missing object succeeds. */
  delete(key: string): Promise<void>;
  close(): void;
}
