/** Finds a time since which this cluster's disks have been in use, so that what is younger was not copied with them. */
import type { Clock } from '../../../../src/env/env.ts';
import { NO_VOLUME } from '../../../../src/messages/status.ts';
import type { StorageNodeClients } from '../registers.ts';
import { readStatuses } from './read-statuses.ts';

export class StorageStart {
  readonly #clients: StorageNodeClients;
  readonly #clusterId: string;
  readonly #clock: Clock;
  /** The earliest known start of a storage node or of this process, by the monotonic clock. */
  #startedAtMs: number;

  constructor(clients: StorageNodeClients, clusterId: string, clock: Clock) {
    this.#clients = clients;
    this.#clusterId = clusterId;
    this.#clock = clock;
    this.#startedAtMs = clock.now().monotonicMs;
  }

  /** Returns the earliest start, but stops asking the storage nodes once it is before `wantedMicros`. */
  async before(wantedMicros: number): Promise<number> {
    if (this.#startedAtMicros <= wantedMicros) return this.#startedAtMicros;
    const request = { clusterId: this.#clusterId, onlyVolume: NO_VOLUME };
    await new Promise<unknown>((resolve, reject) => {
      const asked = [...this.#clients.keys()].map(async (node) => {
        const status = (await readStatuses(this.#clients, [node], request)).get(node);
        const startedAtMs = this.#clock.now().monotonicMs - (status?.uptimeMs ?? 0);
        this.#startedAtMs = Math.min(this.#startedAtMs, startedAtMs);
        if (this.#startedAtMicros <= wantedMicros) resolve(null);
      });
      Promise.all(asked).then(resolve, reject);
    });
    return this.#startedAtMicros;
  }

  get #startedAtMicros(): number {
    const { monotonicMs, wallMicros } = this.#clock.now();
    return wallMicros - (monotonicMs - this.#startedAtMs) * 1_000;
  }
}
