/**
 * Tracks whether a storage node answers heartbeats. An answer waits for the node's journal, so a hung disk is as silent
 * as a lost machine. The time is counted in ticks, so that a pause of this process makes no node seem silent.
 */
export class Responsiveness {
  /** How long the node has been disconnected or has owed an answer. Only an answer resets it. */
  silentMs = 0;
  /** True if a heartbeat was sent on the current stream since the last answer. */
  isAwaited = false;

  onAnswer(): void {
    this.silentMs = 0;
    this.isAwaited = false;
  }

  onTick(intervalMs: number, isConnected: boolean): void {
    if (this.isAwaited || !isConnected) this.silentMs += intervalMs;
  }
}
