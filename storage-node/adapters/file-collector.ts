/** What the job in driver/jobs/file-collection.ts needs of a layer that keeps data in files beside LevelDB. */

/** The state of the node. `short` means that its disk is nearly full. */
export type Load = 'busy' | 'idle' | 'short';

/** A file is rewritten once this share of it is dead. Under load, each moved byte must free at least one. */
export const DEAD_SHARE: Readonly<Record<Load, number>> = { busy: 1 / 2, idle: 1 / 5, short: 1 / 8 };

export interface Conditions {
  load(): Load;
  /** The free disk space that rewrites may use right now. Other nodes on the same disk see it too. */
  spareBytes(): number | Promise<number>;
  /** Called between two steps. It may wait, so that other work comes first. */
  pause(): Promise<void>;
}

export type MoveConditions = Omit<Conditions, 'load'>;

/** Calls may overlap, and the collector must take them in turn. */
export interface FileCollector {
  /** Deletes the files that have no live data. */
  deleteDead(conditions: Conditions): Promise<void>;
  /** Rewrites the sparse files. It gets no `deleteDead` meanwhile, so it deletes dead files between two rewrites. */
  rewrite(conditions: Conditions): Promise<void>;
  /** Ends the running call after its current step, even if the store has failed. Later calls do nothing. */
  stop(): Promise<void>;
}
