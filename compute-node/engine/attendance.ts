/** Tells the connection that runs a stream's batches when their client stops waiting for the answers. */

export interface AttendanceWatcher {
  onUnattended(): void;
}

export class Attendance {
  /** True once the client has left. Its batches still run, and an overload does not refuse them. */
  hasLeft = false;
  /** The connection of the latest batch. */
  #watcher: AttendanceWatcher | null = null;

  leave(): void {
    if (this.hasLeft) return;
    this.hasLeft = true;
    this.#watcher?.onUnattended();
  }

  /** Call it after a batch has been sent. */
  watch(watcher: AttendanceWatcher): void {
    this.#watcher = watcher;
    if (this.hasLeft) watcher.onUnattended();
  }
}
