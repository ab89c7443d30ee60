/** An application without retry code: it reads, writes and runs short transactions over HTTP and WebSocket. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, createClient } from '@libsql/client';

const THINK_MS = 25;
const KINDS = ['read', 'write', 'transaction'] as const;
/** No key, so that a doubled write would show. */
const SCHEMA = 'CREATE TABLE entry(id INTEGER NOT NULL)';

interface Worker {
  readonly name: string;
  readonly kind: (typeof KINDS)[number];
  lastSuccessMs: number;
  longestPauseMs: number;
  errors: string[];
}

export interface Period {
  /** The longest time for which any one worker had no success. */
  readonly pauseMs: number;
  readonly errors: readonly string[];
  /** Those of reads, and those after a worker's first, which was not in flight any more. */
  readonly needlessErrors: readonly string[];
}

export class PlainApplication {
  acknowledged = 0;
  readonly #clients: readonly Client[];
  readonly #workers: Worker[] = [];
  readonly #loops: Promise<void>[] = [];
  /** The numbers of rows that each id may have. */
  readonly #allowed = new Map<number, readonly number[]>();
  #nextId = 0;
  #isStopping = false;

  static async start(host: string, authToken: string): Promise<PlainApplication> {
    const clients = ['http', 'ws'].map((scheme) =>
      createClient({ url: `${scheme}://${host}/main/`, authToken }),
    );
    await clients[0]?.execute(SCHEMA);
    return new PlainApplication(clients);
  }

  private constructor(clients: readonly Client[]) {
    this.#clients = clients;
    for (const client of clients) {
      for (const kind of KINDS) {
        const name = `${kind} over ${client.protocol}`;
        const worker = { name, kind, lastSuccessMs: performance.now(), longestPauseMs: 0, errors: [] };
        this.#workers.push(worker);
        this.#loops.push(this.#work(worker, client));
      }
    }
  }

  /** Waits until every worker has succeeded once more, and returns what has happened since the last call. */
  async endPeriod(): Promise<Period> {
    const sinceMs = performance.now();
    while (this.#workers.some(({ lastSuccessMs }) => lastSuccessMs < sinceMs)) await sleep(THINK_MS);
    const period = {
      pauseMs: Math.round(Math.max(...this.#workers.map(({ longestPauseMs }) => longestPauseMs))),
      errors: this.#workers.flatMap(({ errors }) => errors),
      needlessErrors: this.#workers.flatMap(({ kind, errors }) => errors.slice(kind === 'read' ? 0 : 1)),
    };
    for (const worker of this.#workers) Object.assign(worker, { longestPauseMs: 0, errors: [] });
    return period;
  }

  /** Stops, and returns the writes that were lost, doubled, half applied, or applied after a definite failure. */
  async finish(): Promise<readonly string[]> {
    this.#isStopping = true;
    await Promise.all(this.#loops);
    const { rows } = await (this.#clients[0] as Client).execute('SELECT id, count(*) FROM entry GROUP BY id');
    const counts = new Map(rows.map((row) => [Number(row[0]), Number(row[1])]));
    return [...this.#allowed].flatMap(([id, allowed]) => {
      const count = counts.get(id) ?? 0;
      return allowed.includes(count)
        ? []
        : `write ${id} has ${count} rows instead of ${allowed.join(' or ')}`;
    });
  }

  close(): void {
    this.#isStopping = true;
    for (const client of this.#clients) client.close();
  }

  async #work(worker: Worker, client: Client): Promise<void> {
    const rows = KINDS.indexOf(worker.kind);
    for (; !this.#isStopping; await sleep(THINK_MS)) {
      const id = this.#nextId++;
      try {
        await operate(worker.kind, client, id);
        this.#allowed.set(id, [rows]);
        if (rows > 0) this.acknowledged += 1;
        worker.longestPauseMs = Math.max(worker.longestPauseMs, performance.now() - worker.lastSuccessMs);
        worker.lastSuccessMs = performance.now();
      } catch (error) {
        const { code, message } = error as { readonly code?: string; readonly message: string };
        this.#allowed.set(id, code === 'OUTCOME_UNKNOWN' ? [0, rows] : [0]);
        worker.errors.push(`${worker.name}: ${message}`);
      }
    }
  }
}

async function operate(kind: Worker['kind'], client: Client, id: number): Promise<unknown> {
  if (kind === 'read') return client.execute('SELECT max(rowid) FROM entry');
  const insert = { sql: 'INSERT INTO entry VALUES (?)', args: [id] };
  if (kind === 'write') return client.execute(insert);
  const transaction = await client.transaction('write');
  try {
    await transaction.execute(insert);
    await transaction.execute(insert);
    return await transaction.commit();
  } finally {
    transaction.close();
  }
}
