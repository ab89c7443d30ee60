/** A customer that takes all it can get of a compute node's resources, and keeps them until `release`. */
import { once } from 'node:events';
import { type ClientRequest, type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { MIB } from '../../src/base/limits.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';

const ENDLESS = 'WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) SELECT max(n) FROM r';
/** Ever smaller messages fill a budget, which has at most 256 MiB, to its last MiB. */
const MESSAGES_MIB = [16, 4, 1];
const MAX_BUDGET_MIB = 256;
const STREAM_SOCKETS = 32;

/** Each method that exhausts a resource returns how much it has taken. */
export class GreedyCustomer {
  readonly #target: WsTarget;
  readonly #held: (() => void)[] = [];

  constructor(target: WsTarget) {
    this.#target = target;
  }

  release(): void {
    for (const close of this.#held.splice(0)) close();
  }

  async streams(): Promise<number> {
    const sockets = await Promise.all(Array.from({ length: STREAM_SOCKETS }, () => this.#connect()));
    const counts = await Promise.all(
      sockets.map((socket) =>
        untilRefused((i) => socket.request(`{"type":"open_stream","stream_id":${i + 2}}`)),
      ),
    );
    return counts.reduce((sum, count) => sum + count, STREAM_SOCKETS);
  }

  sockets(count: number): Promise<number> {
    return untilRefused(() => this.#connect(), count);
  }

  async scratchMib(): Promise<number> {
    const socket = await this.#connect();
    await socket.execute('CREATE TEMP TABLE staged (b)');
    return untilRefused(() => socket.execute(`INSERT INTO staged VALUES (zeroblob(${MIB}))`));
  }

  /** Requests results, and does not read them. The operating system would buffer small ones in the node's place. */
  async resultsMib(): Promise<number> {
    const mib = 7;
    const body = JSON.stringify({ stmt: { sql: `SELECT hex(zeroblob(${(mib * MIB) / 2}))` } });
    return mib * (await untilRefused(() => accepted(this.#post().end(body)), MAX_BUDGET_MIB));
  }

  /** Begins requests, and does not end them. A whole request of the same size shows whether there is room. */
  async requestsMib(): Promise<number> {
    let taken = 0;
    for (const mib of MESSAGES_MIB) {
      const body = Buffer.alloc(mib * MIB, ' ');
      body.write('{"stmt":{"sql":"SELECT 1"}}');
      const count = await untilRefused(async () => {
        await text(await accepted(this.#post().end(body)));
        await new Promise((resolve) => this.#post().write(body, resolve));
      }, MAX_BUDGET_MIB / mib);
      taken += mib * count;
    }
    return taken;
  }

  /** Runs long statements twice each, so that the node keeps them. */
  async statements(count: number): Promise<number> {
    const socket = await this.#connect();
    const columns = Array.from({ length: 200 }, (_, i) => `abs(id + ${i})`).join();
    await untilRefused(
      (i) => socket.execute(`SELECT ${columns} FROM note WHERE id = -${i % count}`),
      2 * count,
    );
    return count;
  }

  /** Starts endless reads, and waits until the node has given them all the threads that it will. */
  async readers(count: number, threads: () => Promise<number>): Promise<number> {
    for (let i = 0; i < count; i += 1) (await this.#connect()).execute(ENDLESS).catch(() => undefined);
    for (let before = -1; ; await sleep(2_000)) {
      const now = await threads();
      if (now === before) return now;
      before = now;
    }
  }

  /** Keeps points in time open with a setting, which also keeps their reads in the writer threads. */
  async pointsInTime(snapshots: readonly string[], { areBusy = false } = {}): Promise<number> {
    const sockets: WsConnection[] = [];
    await untilRefused(async (i) => {
      const socket = await this.#connect(`@${snapshots[i]}`);
      await socket.execute('PRAGMA temp_store = FILE');
      sockets.push(socket);
    }, snapshots.length);
    for (const socket of areBusy ? sockets : []) {
      socket.execute(ENDLESS).catch(() => undefined);
      await sleep(500);
    }
    return sockets.length;
  }

  async #connect(when = ''): Promise<WsConnection> {
    const socket = await WsConnection.open({ ...this.#target, volume: this.#target.volume + when });
    this.#held.push(() => socket.close());
    return socket;
  }

  #post(): ClientRequest {
    const { httpOrigin, volume } = this.#target;
    const sent = request(`${httpOrigin}/${volume}/v1/execute`, { method: 'POST', agent: false });
    this.#held.push(() => sent.destroy());
    // An eviction breaks the connection.
    return sent.on('error', () => undefined);
  }
}

async function accepted(sent: ClientRequest): Promise<IncomingMessage> {
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  if (response.statusCode !== 200) throw new Error(await text(response));
  return response;
}

/** Returns how often `take` has succeeded. */
async function untilRefused(
  take: (index: number) => Promise<unknown>,
  most = Number.POSITIVE_INFINITY,
): Promise<number> {
  let count = 0;
  while (
    count < most &&
    (await take(count).then(
      () => true,
      () => false,
    ))
  )
    count += 1;
  return count;
}
