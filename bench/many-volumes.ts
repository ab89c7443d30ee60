/** Sends requests to many volumes, without keeping a connection to each. */
import pLimit from 'p-limit';
import { WsConnection, type WsTarget } from './drivers/ws.ts';

/** Runs one statement on a new connection, and returns the first value of its result. */
export async function request(target: WsTarget, sql: string): Promise<unknown> {
  const connection = await WsConnection.open(target);
  return (await connection.execute(sql).finally(() => connection.close()))[0]?.[0]?.value;
}

/** Runs `work` for the numbers from `from` to `to` - 1. */
export async function inParallel(
  atOnce: number,
  from: number,
  to: number,
  work: (i: number) => Promise<unknown>,
): Promise<void> {
  await pLimit(atOnce).map(
    Array.from({ length: to - from }, (_, i) => from + i),
    (i) => work(i),
  );
}
