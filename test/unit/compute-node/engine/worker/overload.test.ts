/** More writes than a volume can run, on a simulated clock. Each write takes 50 ms, so the capacity is 20 a second. */
import { describe, expect, it } from 'vitest';
import { CoreHarness, resultsOf } from '../../../../support/engine/core-harness.ts';

const WRITE_MS = 50;
const TICK_MS = 5;
const PATIENCE_MS = 1_000;
const FOREVER = Number.POSITIVE_INFINITY;

interface Habit {
  /** A write occupies the thread, and a transaction holds the lock while its client thinks. */
  readonly kind: 'write' | 'transaction';
  readonly patienceMs: number;
  /** True if the client's request must still run after it has left. */
  readonly leavesInOrder?: boolean;
  /** True if the patience is for the whole transaction. */
  readonly hasDeadline?: boolean;
  /** True if the client sends its next write as soon as it has an answer. */
  readonly repeats?: boolean;
}

interface Client extends Habit {
  readonly connection: number;
  readonly arrivalMs: number;
  readonly run: number;
  hasLeft: boolean;
  /** 'ok', 'refused', 'left' or an error's code. */
  outcome: string | null;
  endMs: number;
}

class Load {
  readonly h: CoreHarness;
  readonly all: Client[] = [];
  readonly #pending = new Map<number, Client>();
  readonly #repeating: Client[] = [];
  #holder: Client | null = null;

  private constructor(h: CoreHarness) {
    this.h = h;
    h.onDone = (run) => this.#onDone(run);
  }

  static async create(busyTimeoutMs = 5_000): Promise<Load> {
    const h = await CoreHarness.create({ limits: { busyTimeoutMs } });
    h.ok(h.connect(), 'CREATE TABLE t (client)');
    return new Load(h);
  }

  add(habit: Habit, count = 1): Client[] {
    return Array.from({ length: count }, () => {
      const connection = this.h.connect();
      const insert = ['INSERT INTO t VALUES (?)', BigInt(connection)] as const;
      const run = this.h.startSteps(connection, habit.kind === 'write' ? insert : 'BEGIN IMMEDIATE');
      const client = {
        ...habit,
        connection,
        run,
        arrivalMs: this.h.nowMs,
        hasLeft: false,
        outcome: null,
        endMs: 0,
      };
      this.#pending.set(run, client);
      this.all.push(client);
      return client;
    });
  }

  /** Lets time pass, while clients arrive at a constant rate. */
  offer(habit: Habit | null, perSecond: number, durationMs: number): Client[] {
    const clients: Client[] = [];
    const startMs = this.h.nowMs;
    while (this.h.nowMs < startMs + durationMs) {
      const due = Math.floor(((this.h.nowMs - startMs) * perSecond) / 1_000) - clients.length;
      if (habit !== null) clients.push(...this.add(habit, due));
      this.#tick();
    }
    return clients;
  }

  drain(): void {
    while (this.#pending.size > 0 || this.#holder !== null) this.#tick();
  }

  get written(): number[] {
    return this.h.rows(this.h.connect(), 'SELECT client FROM t ORDER BY rowid').map(([id]) => Number(id));
  }

  #tick(): void {
    const { h } = this;
    for (const client of this.#repeating.splice(0)) this.add(client);
    for (const client of this.#pending.values()) {
      if (client.hasLeft || h.nowMs - client.arrivalMs < client.patienceMs) continue;
      client.hasLeft = true;
      const { connection, run } = client;
      h.core.accept(
        client.leavesInOrder
          ? { kind: 'unattended', connection, run, isAbandoned: false }
          : { kind: 'disconnect', connection },
      );
    }
    if (this.#holder !== null) this.#endTransaction(this.#holder);
    const beforeMs = h.nowMs;
    h.core.turn(1);
    if (h.nowMs === beforeMs) h.nowMs += TICK_MS;
  }

  #endTransaction(holder: Client): void {
    const { h } = this;
    const { connection, hasDeadline } = holder;
    const isLate = hasDeadline && h.nowMs >= holder.arrivalMs + holder.patienceMs;
    if (!isLate && h.nowMs < holder.endMs + WRITE_MS) return;
    if (isLate) holder.outcome = 'left';
    if (isLate) h.core.accept({ kind: 'disconnect', connection });
    else h.startSteps(connection, 'COMMIT');
    this.#holder = null;
  }

  #onDone(run: number): void {
    const client = this.#pending.get(run);
    if (client === undefined) return;
    this.#pending.delete(run);
    const output = this.h.output(run);
    const failure = output.done?.isRefused ? 'refused' : resultsOf(output, 1)[0]?.error?.code;
    if (failure === undefined && client.kind === 'write') this.h.nowMs += WRITE_MS;
    else if (failure === undefined) this.#holder = client;
    client.endMs = this.h.nowMs;
    client.outcome = client.hasLeft ? 'left' : (failure ?? 'ok');
    if (client.repeats) this.#repeating.push(client);
  }
}

const impatient = (kind: Habit['kind']): Habit => ({ kind, patienceMs: PATIENCE_MS });
const patient = (kind: Habit['kind']): Habit => ({ kind, patienceMs: FOREVER });
const having = (outcome: string, clients: readonly Client[]) => clients.filter((c) => c.outcome === outcome);
const waitOf = ({ endMs, arrivalMs }: Client): number => endMs - arrivalMs;

const isInOrder = (clients: readonly Client[]): boolean =>
  clients.every((client, i) => i === 0 || (clients[i - 1] as Client).endMs < client.endMs);

async function overloaded(habit = impatient('write')): Promise<Load> {
  const load = await Load.create();
  load.offer(habit, 60, 2_000);
  return load;
}

describe.each(['write', 'transaction'] as const)('%ss', (kind) => {
  it.each([1.5, 3, 10])('succeed at %d times the capacity, from the start', async (factor) => {
    const load = await Load.create();
    const clients = load.offer({ ...impatient(kind), hasDeadline: true }, 20 * factor, 5_000);
    expect(having('ok', clients).length).toBeGreaterThanOrEqual(85);
    const dropped = having('left', clients).filter(({ run }) => load.h.output(run).done?.isRefused);
    expect(dropped.length).toBeGreaterThan(0);
  });

  it('run in order of arrival again after an overload', async () => {
    const load = await overloaded(impatient(kind));
    load.drain();
    const clients = load.add(patient(kind), 30);
    load.drain();
    expect(isInOrder(having('ok', clients))).toBe(true);
  });

  it('of a burst all run, in order, beside a client that keeps leaving', async () => {
    const load = await Load.create();
    const burst = load.add(patient(kind), kind === 'write' ? 1_000 : 200);
    load.offer(impatient(kind), 2, 8_000);
    load.drain();
    expect(having('ok', burst)).toEqual(burst);
    expect(isInOrder(burst)).toBe(true);
  });

  it('of a pool whose clients await their answers keep their order', async () => {
    const load = await Load.create();
    load.add({ ...impatient(kind), patienceMs: 2_500, repeats: true }, 40);
    load.offer(null, 0, 10_000);
    const answered = load.all.filter(({ outcome }) => outcome !== null);
    expect(having('ok', answered)).toEqual(answered);
    expect(isInOrder(answered)).toBe(true);
  });

  it('of a patient job run while the overload lasts', async () => {
    const load = await overloaded(impatient(kind));
    const job = load.add(patient(kind), 20);
    load.offer(impatient(kind), 60, 10_000);
    expect(having('ok', job)).toEqual(job);
  });

  it('are refused once they have been passed over for six busy timeouts', async () => {
    const load = await Load.create(500);
    load.offer(impatient(kind), 60, 1_000);
    const refused = having('refused', load.offer(patient(kind), 60, 4_000));
    expect(refused.length).toBeGreaterThan(20);
    for (const client of refused) {
      expect(waitOf(client)).toBeGreaterThanOrEqual(3_000);
      expect(waitOf(client)).toBeLessThan(3_000 + 4 * WRITE_MS);
      expect(load.h.output(client.run).events).toEqual([]);
    }
  });
});

it('runs the writes of clients that have left in good order, after those of clients that wait', async () => {
  const load = await Load.create(500);
  const clients = load.offer({ ...impatient('write'), leavesInOrder: true }, 60, 5_000);
  expect(having('ok', clients).length).toBeGreaterThanOrEqual(85);
  load.drain();
  expect(load.written).toHaveLength(clients.length);
});

it('ends a waiting BEGIN whose stream was closed, unless that came right behind it', async () => {
  const load = await Load.create();
  const { h } = load;
  h.ok(h.connect(), 'BEGIN IMMEDIATE');
  const isEndedAfter = (waitMs: number): boolean => {
    const connection = h.connect();
    const run = h.startSteps(connection, 'BEGIN IMMEDIATE');
    load.offer(null, 0, waitMs);
    h.core.accept({ kind: 'unattended', connection, run, isAbandoned: true });
    h.turn();
    return h.isDone(run);
  };
  expect([10, 300].map(isEndedAfter)).toEqual([false, true]);
});

it('runs reads and the rest of a transaction at once', async () => {
  const load = await overloaded();
  const { h } = load;
  const read = h.startSteps(h.connect(), 'BEGIN DEFERRED', 'SELECT 1');
  load.offer(impatient('write'), 60, 2 * WRITE_MS);
  expect(resultsOf(h.output(read), 2)[1]?.rows).toEqual([[1n]]);

  const client = h.connect();
  const begin = h.startSteps(client, 'BEGIN IMMEDIATE');
  while (!h.isDone(begin)) load.offer(null, 0, 1);
  const rest = h.startSteps(client, 'INSERT INTO t VALUES (-1)', 'COMMIT');
  load.offer(impatient('write'), 200, 2 * WRITE_MS);
  expect(resultsOf(h.output(rest), 2).map(({ affectedRows }) => affectedRows)).toEqual([1, 0]);
});

it('ends the wait for a transaction that never ends, and leaves that transaction alone', async () => {
  const load = await overloaded();
  const { h } = load;
  const silent = h.connect();
  const begin = h.startSteps(silent, 'BEGIN IMMEDIATE');
  while (!h.isDone(begin)) load.offer(null, 0, 1);
  const clients = load.add(patient('write'), 5);
  load.offer(impatient('write'), 60, 5_200);
  for (const { outcome } of clients) expect(outcome).toMatch(/^(refused|SQLITE_BUSY)$/);
  expect(h.errorOf(silent, 'COMMIT')).toBeFalsy();
});
