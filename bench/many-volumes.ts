/** Helps the suites that use a thousand volumes. */
import { WsConnection, type WsTarget } from './drivers/ws.ts';

/** Runs one statement on a new connection. */
export async function request(target: WsTarget, sql: string): Promise<void> {
  const connection = await WsConnection.open(target);
  try {
    await connection.execute(sql);
  } finally {
    connection.close();
  }
}

export async function inParallel(
  atOnce: number,
  from: number,
  to: number,
  work: (i: number) => Promise<void>,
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
