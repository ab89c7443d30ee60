/** Runs a stream's requests one at a time, in the order of their calls. */

interface WaitingRequest {
  readonly start: () => void;
  readonly refuse: (error: Error) => void;
}

export interface QueueListener {
  onStart(): void;
  /** `isIdle` is false if the next request starts at once. */
  onEnd(isIdle: boolean): void;
}

export class RequestQueue {
  readonly #listener: QueueListener;
  #waiting: WaitingRequest[] = [];
  #isBusy = false;

  constructor(listener: QueueListener) {
    this.#listener = listener;
  }

  /** A request is running or waiting. */
  get isBusy(): boolean {
    return this.#isBusy;
  }

  get waitingCount(): number {
    return this.#waiting.length;
  }

  run<T>(work: () => Promise<T>): Promise<T> {
    if (!this.#isBusy) return this.#start(work);
    return new Promise<T>((resolve, reject) => {
      this.#waiting.push({
        start: () => {
          this.#start(work).then(resolve, reject);
        },
        refuse: reject,
      });
    });
  }

  refuseWaiting(errorOf: () => Error): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const request of waiting) request.refuse(errorOf());
  }

  async #start<T>(work: () => Promise<T>): Promise<T> {
    this.#isBusy = true;
    this.#listener.onStart();
    try {
      return await work();
    } finally {
      this.#isBusy = false;
      const next = this.#waiting.shift();
      this.#listener.onEnd(next === undefined);
      next?.start();
    }
  }
}
