/** Clients at every compute node that write single statements, and note how long they had to wait. */
import { setTimeout as sleep } from 'node:timers/promises';
import { WsConnection } from '../drivers/ws.ts';
import { TABLE } from '../imported-table.ts';
import { anyId, payload } from '../workloads/rows.ts';
import type { MigratedVolume } from './volume.ts';

export const WRITERS_PER_NODE = 2;
export const REST_MS = 20;
/** Each writer completes this many statements before and after the measured work. */
const SURROUNDING_WRITES = 4;

export class Writers {
  /** The errors of the statements that failed. */
  readonly failures: string[] = [];
  readonly #volume: MigratedVolume;
  readonly #connections: readonly WsConnection[];
  readonly #inserted: number[] = [];

  static async open(volume: MigratedVolume, urls: readonly string[]): Promise<Writers> {
    const origins = urls.flatMap((url) => Array.from({ length: WRITERS_PER_NODE }, () => url));
    const opening = origins.map((httpOrigin) => WsConnection.open({ ...volume.target, httpOrigin }));
    return new Writers(volume, await Promise.all(opening));
  }

  private constructor(volume: MigratedVolume, connections: readonly WsConnection[]) {
    this.#volume = volume;
    this.#connections = connections;
  }

  /** Writes during `work`, and returns the longest time that a writer needed for one acknowledged write. */
  async longestPauseMs(work: () => Promise<unknown>): Promise<number> {
    const write = async (count: number): Promise<number[]> =>
      Promise.all(this.#connections.map((connection) => this.#write(connection, (done) => done < count)));
    await write(SURROUNDING_WRITES);
    let isWorking = true;
    const during = this.#connections.map((connection) => this.#write(connection, () => isWorking));
    try {
      await work();
    } finally {
      isWorking = false;
    }
    return Math.max(...(await Promise.all(during)), ...(await write(SURROUNDING_WRITES)));
  }

  /** Closes the connections, and returns how many acknowledged inserts are missing. */
  closeAndCountLost(): Promise<number> {
    for (const connection of this.#connections) connection.close();
    return this.#volume.countLost(this.#inserted);
  }

  /** Inserts a row and updates a random one, in turns. After a failure, the pause lasts until a write succeeds. */
  async #write(connection: WsConnection, goesOn: (done: number) => boolean): Promise<number> {
    let longestMs = 0;
    let sinceMs: number | null = null;
    for (let done = 0; goesOn(done); done += 1) {
      const id = done % 2 === 0 ? ++this.#volume.lastId : null;
      sinceMs ??= performance.now();
      const failure = await connection
        .execute(
          id === null
            ? `UPDATE ${TABLE} SET v = '${payload()}' WHERE id = ${anyId(this.#volume.rows)}`
            : `INSERT INTO ${TABLE} (id, v) VALUES (${id}, '${payload()}')`,
        )
        .then(() => null, String);
      longestMs = Math.max(longestMs, performance.now() - sinceMs);
      if (failure !== null) this.failures.push(failure);
      else {
        sinceMs = null;
        if (id !== null) this.#inserted.push(id);
      }
      await sleep(REST_MS);
    }
    return longestMs;
  }
}
