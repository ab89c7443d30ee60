/** Tells the connection that runs a stream's batches when their client stops waiting for the answers. */

export interface AttendanceWatcher {
  onUnattended(isAbandoned: boolean): void;
}

export class Attendance {
  /** True once the client has left. Its batches still run, and an overload does not refuse them. */
  hasLeft = false;
  #isAbandoned = false;
  /** The connection of the latest batch. */
  #watcher: AttendanceWatcher | null = null;

  /** `isAbandoned` means that the running batch is the last, and that all of it will be rolled back. */
  leave(isAbandoned = false): void {
    if (this.hasLeft) return;
    this.hasLeft = true;
    this.#isAbandoned = isAbandoned;
    this.#watcher?.onUnattended(isAbandoned);
  }

  /** Call it after a batch has been sent. */
  watch(watcher: AttendanceWatcher): void {
    this.#watcher = watcher;
    if (this.hasLeft) watcher.onUnattended(this.#isAbandoned);
  }
}
