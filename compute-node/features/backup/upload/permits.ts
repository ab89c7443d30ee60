/** Bounds how many backups do one kind of work at once. A backup that waits has neither a timer nor a promise. */
import { memoryAllowance } from '../../../../src/adapters/process-memory.ts';

export class Permits {
  readonly #count: number;
  readonly #granted = new Set<() => void>();
  readonly #waiting = new Set<() => void>();

  constructor(count: number) {
    this.#count = count;
  }

  /** Returns true if the caller, whom `onGranted` identifies, has a permit. Otherwise it gets one later. */
  request(onGranted: () => void): boolean {
    const isGranted = this.#granted.has(onGranted) || this.#granted.size < this.#count;
    (isGranted ? this.#granted : this.#waiting).add(onGranted);
    return isGranted;
  }

  /** Passes on the caller's permit, or ends its wait. */
  release(onGranted: () => void): void {
    this.#waiting.delete(onGranted);
    if (!this.#granted.delete(onGranted)) return;
    const [next] = this.#waiting;
    if (next === undefined) return;
    this.#waiting.delete(next);
    this.#granted.add(next);
    next();
  }
}

export type BackupPermits = Readonly<Record<'uploads' | 'rounds' | 'trials', Permits>>;

/** Each upload of commits takes a connection to the store. */
const MAX_UPLOADS = 128;
/** A round of maintenance that copies pages holds several megabytes. A small node runs fewer. */
export const MAX_ROUNDS = 16;

/** Returns the permits of one compute node. A trial restore takes a thread, and disk space for a whole database. */
export function backupPermits(): BackupPermits {
  const rounds = new Permits(Math.ceil(MAX_ROUNDS * memoryAllowance().scale));
  return { uploads: new Permits(MAX_UPLOADS), rounds, trials: new Permits(1) };
}
