/**
 * Detects that the other end of a link is gone. A large message that is still arriving shows that it is not.
 */
import type { PeerChannel } from './messages.ts';

export class LivenessMeter {
  readonly #channel: Pick<PeerChannel<never, never>, 'receivedBytes'>;
  #receivedBytes: number | undefined;
  #silentMs = 0;

  constructor(channel: Pick<PeerChannel<never, never>, 'receivedBytes'>) {
    this.#channel = channel;
    this.#receivedBytes = channel.receivedBytes;
  }

  reset(): void {
    this.#silentMs = 0;
  }

  /**
   * Returns for how long nothing has arrived. It counts intervals instead of reading a clock, because a
   * process that was paused has not read its sockets either.
   */
  tick(intervalMs: number): number {
    const { receivedBytes } = this.#channel;
    if (receivedBytes !== this.#receivedBytes) this.reset();
    this.#receivedBytes = receivedBytes;
    this.#silentMs += intervalMs;
    return this.#silentMs;
  }
}
