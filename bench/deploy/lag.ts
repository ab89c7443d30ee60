/** Measures how long after its acknowledgement a commit can be read in a copy of the volume, at a steady rate. */
import { setTimeout as sleep } from 'node:timers/promises';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { Histogram } from '../histogram.ts';
import { TABLE } from '../imported-table.ts';
import { atRate } from '../load.ts';
import { payload } from '../workloads/rows.ts';
import type { MigratedVolume } from './volume.ts';

const PACED_WRITERS = 16;
export const COMMITS_PER_SECOND = 1_000;
const POLL_MS = 20;

/** Each commit inserts a row that begins with its number. The ids rise in the order of the commits. */
export async function measureLag(
  volume: MigratedVolume,
  copy: WsTarget,
  durationMs: number,
): Promise<Histogram> {
  const total = (COMMITS_PER_SECOND * durationMs) / 1_000;
  const open = Array.from({ length: PACED_WRITERS }, () => WsConnection.open(volume.target));
  const [reader, ...writers] = await Promise.all([WsConnection.open(copy), ...open]);
  const acknowledgedAtMs: number[] = [];
  const seenAtMs = new Map<number, number>();
  const write = async (writer: WsConnection, n: number): Promise<void> => {
    await writer.execute(`INSERT INTO ${TABLE} (v) VALUES ('${n} ${payload()}')`);
    acknowledgedAtMs[n] = performance.now();
  };
  const poll = async (): Promise<void> => {
    for (let lastId = volume.rows; seenAtMs.size < total; await sleep(POLL_MS)) {
      const rows = await reader.execute(`SELECT id, CAST(v AS INTEGER) FROM ${TABLE} WHERE id > ${lastId}`);
      for (const [id, n] of rows) {
        seenAtMs.set(Number(n?.value), performance.now());
        lastId = Number(id?.value);
      }
    }
  };
  await Promise.all([atRate(writers, COMMITS_PER_SECOND, total, write), poll()]).finally(() => {
    for (const connection of [reader, ...writers]) connection.close();
  });
  const lag = new Histogram();
  for (const [n, atMs] of seenAtMs) lag.recordMs(atMs - (acknowledgedAtMs[n] ?? atMs));
  return lag;
}
