/** Helps the suites that use a thousand volumes. */
import { WsConnection, type WsTarget } from './drivers/ws.ts';

/** Runs one statement on a new connection, and returns the first value of its result. */
export async function request(target: WsTarget, sql: string): Promise<unknown> {
  const connection = await WsConnection.open(target);
  return (await connection.execute(sql).finally(() => connection.close()))[0]?.[0]?.value;
}

export async function inParallel(
  atOnce: number,
  from: number,
  to: number,
  work: (i: number) => Promise<unknown>,
): Promise<void> {
  let next = from;
  await Promise.all(
    Array.from({ length: atOnce }, async () => {
      while (next < to) {
        const i = next;
        next += 1;
        await work(i);
      }
    }),
  );
}
