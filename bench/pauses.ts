/** Measures how long an operation keeps clients from writing to the table of imported-table.ts. */
import { setTimeout as sleep } from 'node:timers/promises';
import { WsConnection, type WsTarget } from './drivers/ws.ts';
import { TABLE } from './imported-table.ts';
import { request } from './many-volumes.ts';
import { Timings } from './timings.ts';
import { payload } from './workloads/rows.ts';

const REST_MS = 20;
const GIVE_UP_MS = 120_000;

export class Pauses extends Timings {
  /** The number of writes that have failed. */
  failures = 0;
  /** It is above the ids of all imported rows. */
  #lastId = 2 ** 40;

  /**
   * A client inserts rows at each target, until one that it sent after `work` has succeeded. The step's time is the
   * longest wait for an acknowledgement. Throws if an acknowledged row is missing afterwards.
   */
  async during(step: string, targets: readonly WsTarget[], work: () => unknown): Promise<void> {
    let isWorking = true;
    const write = async (target: WsTarget, connection: WsConnection): Promise<number> => {
      const acknowledged: number[] = [];
      let longestMs = 0;
      for (let sinceMs = performance.now(), isDone = false; !isDone;) {
        const [id, isLast] = [++this.#lastId, !isWorking];
        try {
          await connection.execute(`INSERT INTO ${TABLE} (id, v) VALUES (${id}, '${payload()}')`);
          acknowledged.push(id);
          longestMs = Math.max(longestMs, performance.now() - sinceMs);
          [sinceMs, isDone] = [performance.now() + REST_MS, isLast];
        } catch (error) {
          if (performance.now() - sinceMs > GIVE_UP_MS) throw error;
          this.failures += 1;
        }
        await sleep(REST_MS);
      }
      connection.close();
      const found = await request(
        target,
        `SELECT count(*) FROM ${TABLE} WHERE id IN (${acknowledged.join()})`,
      );
      if (Number(found) < acknowledged.length) throw new Error(`${step}: an acknowledged write is lost`);
      return longestMs;
    };
    const connections = await Promise.all(targets.map((target) => WsConnection.open(target)));
    // The first statement of a connection may have to open the volume.
    for (const connection of connections) await connection.execute('SELECT 1');
    const [waitsMs] = await Promise.all([
      Promise.all(targets.map((target, i) => write(target, connections[i]!))),
      sleep(REST_MS)
        .then(work)
        .finally(() => {
          isWorking = false;
        }),
    ]);
    this.add(step, Math.max(...waitsMs));
  }
}
