/** More writes than a volume can run, on a simulated clock. Each write takes 50 ms, so the capacity is 20 a second. */
import { describe, expect, it } from 'vitest';
import { ABSENT_CLIENT_MS } from '../../../../../compute-node/engine/worker/scheduling/admission.ts';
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
  /** How the client ends a transaction. It commits by default. */
  readonly endsWith?: 'ROLLBACK' | 'disconnect';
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
  readonly #pending = new Map<number, Client>();
  #holder: Client | null = null;

  private constructor(h: CoreHarness) {
    this.h = h;
    h.onDone = (run) => this.#onDone(run);
  }

  static async create(): Promise<Load> {
    const h = await CoreHarness.create({ limits: { busyTimeoutMs: 5_000 } });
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
    const { connection, hasDeadline, endsWith = 'COMMIT' } = holder;
    const isLate = hasDeadline && h.nowMs >= holder.arrivalMs + holder.patienceMs;
    if (!isLate && h.nowMs < holder.endMs + WRITE_MS) return;
    if (isLate) holder.outcome = 'left';
    if (isLate || endsWith === 'disconnect') h.core.accept({ kind: 'disconnect', connection });
    else h.startSteps(connection, endsWith);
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
  }
}

const impatient = (kind: Habit['kind']): Habit => ({ kind, patienceMs: PATIENCE_MS });
const patient = (kind: Habit['kind']): Habit => ({ kind, patienceMs: FOREVER });
const having = (outcome: string, clients: readonly Client[]) => clients.filter((c) => c.outcome === outcome);
const waitOf = ({ endMs, arrivalMs }: Client): number => endMs - arrivalMs;

/** Returns a volume that has been refusing writes for a while. */
async function overloaded(habit = impatient('write')): Promise<Load> {
  const load = await Load.create();
  expect(having('refused', load.offer(habit, 60, 4_500)).length).toBeGreaterThan(0);
  return load;
}

describe.each(['write', 'transaction'] as const)('an overload of %ss', (kind) => {
  it.each([3, 10])(
    'at %i times the capacity serves new clients, and refuses most others early',
    async (factor) => {
      const load = await Load.create();
      load.offer(impatient(kind), 20 * factor, 3_500);
      const clients = load.offer(impatient(kind), 20 * factor, 2_000);
      load.offer(impatient(kind), 20 * factor, PATIENCE_MS);
      const [served, refused] = [having('ok', clients), having('refused', clients)];
      expect(served.length).toBeGreaterThanOrEqual(34);
      expect(refused.length).toBeGreaterThan(5 * having('left', clients).length);
      expect(Math.max(...[...served, ...refused].map(waitOf))).toBeLessThan(0.6 * PATIENCE_MS);
      for (const { run } of refused) expect(load.h.output(run).events).toEqual([]);
    },
  );

  it('is over soon after its last client has left', async () => {
    const load = await overloaded(impatient(kind));
    load.offer(null, 0, 5_000);
    const clients = load.offer(patient(kind), 60, 1_000);
    load.drain();
    expect(having('ok', clients).toSorted((a, b) => a.endMs - b.endMs)).toEqual(clients);
  });

  it('serves the patient clients that came before it', async () => {
    const load = await Load.create();
    const burst = load.add(patient(kind), 90);
    expect(having('refused', load.offer(impatient(kind), 60, 7_000)).length).toBeGreaterThan(0);
    expect(
      having(
        'ok',
        burst.filter(({ endMs }) => endMs > 3_000),
      ).length,
    ).toBeGreaterThan(4);
    load.drain();
    expect(having('ok', burst)).toEqual(burst);
  });

  it('refuses nobody because one program has died', async () => {
    const load = await Load.create();
    load.add(impatient(kind), 80);
    const clients = load.offer(patient(kind), 30, 4_000);
    load.drain();
    expect(having('ok', clients)).toEqual(clients);
  });
});

it.each([3, 10])('serves transactions that have a deadline, at %i times the capacity', async (factor) => {
  const load = await Load.create();
  const habit = { ...impatient('transaction'), hasDeadline: true };
  load.offer(habit, 20 * factor, 3_500);
  const clients = load.offer(habit, 20 * factor, 2_000);
  load.offer(habit, 20 * factor, PATIENCE_MS);
  expect(having('ok', clients).length).toBeGreaterThanOrEqual(30);
});

it.each(['ROLLBACK', 'disconnect'] as const)(
  'reorders patient transactions that all end with a %s only once, and fails none',
  async (endsWith) => {
    const load = await Load.create();
    const habit = { ...patient('transaction'), endsWith };
    const isInOrder = (clients: Client[]) =>
      clients.every((c, i) => i === 0 || (clients[i - 1] as Client).endMs < c.endMs);
    const first = [...load.add(habit, 20), ...load.offer(habit, 20, 6_000)];
    load.drain();
    const second = [...load.add(habit, 20), ...load.offer(habit, 20, 6_000)];
    load.drain();
    expect(having('ok', [...first, ...second])).toEqual([...first, ...second]);
    expect([isInOrder(first), isInOrder(second)]).toEqual([false, true]);
  },
);

it('keeps an idle transaction during a trial', async () => {
  const load = await Load.create();
  const { h } = load;
  load.add({ ...patient('transaction'), endsWith: 'ROLLBACK' }, 12);
  const silent = h.connect();
  h.startSteps(silent, 'BEGIN IMMEDIATE');
  load.offer(null, 0, PATIENCE_MS + 2 * ABSENT_CLIENT_MS);
  expect(h.errorOf(silent, 'COMMIT')).toBeFalsy();
});

it('runs a burst of patient writes in order, beside a client that keeps leaving', async () => {
  const load = await Load.create();
  const burst = load.add(patient('write'), 200);
  load.offer(impatient('write'), 2, 8_000);
  load.drain();
  expect(load.written.slice(0, 200)).toEqual(burst.map(({ connection }) => connection));
});

it('runs the writes of clients that have left in good order, after those of clients that wait', async () => {
  const habit = { ...impatient('write'), leavesInOrder: true };
  const load = await overloaded(habit);
  const leaving = load.add({ ...habit, patienceMs: 0 }, 20);
  const clients = load.offer(habit, 60, 2_000);
  expect(having('ok', clients).length).toBeGreaterThanOrEqual(30);
  load.drain();
  const written = load.written;
  for (const { connection } of [...leaving, ...having('left', clients)])
    expect(written).toContain(connection);
  for (const { connection } of having('refused', clients)) expect(written).not.toContain(connection);
});

it('ends a BEGIN whose stream was closed only during an overload, and only after a wait', async () => {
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
  expect([200, 200, 200, 200, 200, 10, 200].map(isEndedAfter)).toEqual([
    false,
    false,
    false,
    false,
    true,
    false,
    true,
  ]);
});

it('refuses nobody behind one long write, although others leave', async () => {
  const load = await Load.create();
  const { h } = load;
  const holder = h.connect();
  h.ok(holder, 'BEGIN IMMEDIATE');
  load.offer(impatient('write'), 10, 3_500);
  const clients = load.offer(patient('write'), 20, 500);
  load.offer(impatient('write'), 10, 400);
  h.ok(holder, 'COMMIT');
  load.offer(impatient('write'), 40, 2_000);
  load.drain();
  expect(having('ok', clients)).toEqual(clients);
});

it('runs reads and the rest of a transaction at once', async () => {
  const load = await overloaded();
  const { h } = load;
  const read = h.startSteps(h.connect(), 'BEGIN', 'SELECT 1', 'COMMIT');
  load.offer(impatient('write'), 60, 2 * WRITE_MS);
  expect(resultsOf(h.output(read), 3)[1]?.rows).toEqual([[1n]]);

  const client = h.connect();
  const begin = h.startSteps(client, 'BEGIN DEFERRED');
  while (!h.isDone(begin)) load.offer(null, 0, 1);
  const rest = h.startSteps(client, 'INSERT INTO t VALUES (-1)', 'COMMIT');
  load.offer(impatient('write'), 200, 4 * WRITE_MS);
  expect(resultsOf(h.output(rest), 2).map(({ affectedRows }) => affectedRows)).toEqual([1, 0]);
});

it('still ends the wait for a transaction that never ends', async () => {
  const load = await Load.create();
  load.h.ok(load.h.connect(), 'BEGIN IMMEDIATE');
  load.offer(impatient('write'), 10, 2_000);
  const clients = load.add(patient('write'), 5);
  load.offer(impatient('write'), 10, 10_500);
  expect(having('SQLITE_BUSY', clients)).toEqual(clients);
});

it.each([
  ['rolls back a silent transaction that began just as its client would leave', PATIENCE_MS, true],
  ['keeps an idle transaction that began at once', 0, false],
  ['keeps an idle transaction of a patient client', 2 * PATIENCE_MS, false],
])('%s', async (_, waitMs, isLost) => {
  const load = await Load.create();
  const { h } = load;
  const [first, silent] = [h.connect(), h.connect()];
  h.ok(first, 'BEGIN IMMEDIATE');
  h.startSteps(silent, 'BEGIN IMMEDIATE');
  load.offer(null, 0, waitMs);
  h.ok(first, 'COMMIT');
  load.offer(impatient('write'), 20, PATIENCE_MS + ABSENT_CLIENT_MS);
  expect(h.errorOf(silent, 'COMMIT')?.code).toBe(isLost ? 'TRANSACTION_TIMEOUT' : undefined);
});
