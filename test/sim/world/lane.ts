/** One direction of a connection. Messages arrive in the order in which they were sent. */
import type { Link, Links } from './links.ts';
import type { SimProcess } from './process.ts';

export class Lane {
  readonly #links: Links;
  readonly #link: Link;
  readonly #receiver: Pick<SimProcess, 'incarnation'>;
  #parked: (() => void)[] = [];
  #isFlushing = false;
  #lastAtMs = 0;
  #sent = 0;
  #arrived = 0;
  #stopAfter = Number.POSITIVE_INFINITY;

  constructor(links: Links, link: Link, receiver: Pick<SimProcess, 'incarnation'>) {
    this.#links = links;
    this.#link = link;
    this.#receiver = receiver;
  }

  send(sizeBytes: number, what: string, arrive: () => void): void {
    const { world } = this.#links;
    const atMs = Math.max(this.#lastAtMs, world.nowMs + this.#links.delayMs(this.#link, sizeBytes));
    this.#lastAtMs = atMs;
    this.#sent += 1;
    const incarnation = this.#receiver.incarnation;
    world.after(atMs - world.nowMs, incarnation, what, () => this.#arriveOrPark(arrive));
  }

  /** Stops the lane. The fraction `part` of the messages in flight still arrives. */
  stop(part: number): void {
    const inFlight = this.#sent - this.#arrived;
    this.#stopAfter = Math.min(this.#stopAfter, this.#arrived + Math.floor(part * (inFlight + 1)));
  }

  /** Delivers blocked messages after a delay, as TCP retransmission does. */
  flush(): void {
    if (this.#parked.length === 0 || this.#isBlocked || this.#isFlushing) return;
    this.#isFlushing = true;
    const againMs = 1 + this.#links.between01() * 100;
    this.#links.world.after(againMs, this.#receiver.incarnation, 'resend', () => {
      this.#isFlushing = false;
      if (this.#isBlocked) return;
      const parked = this.#parked;
      this.#parked = [];
      for (const arrive of parked) this.#arrive(arrive);
    });
  }

  get #isBlocked(): boolean {
    return this.#link.cuts > 0 || this.#link.stalls > 0;
  }

  #arriveOrPark(arrive: () => void): void {
    if (this.#isBlocked || this.#parked.length > 0) this.#parked.push(arrive);
    else this.#arrive(arrive);
  }

  #arrive(arrive: () => void): void {
    this.#arrived += 1;
    if (this.#arrived <= this.#stopAfter) arrive();
  }
}
