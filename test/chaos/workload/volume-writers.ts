/** Clients that insert numbered rows into many volumes, and know exactly which rows each volume must have. */
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient } from '@libsql/client/web';

const CLIENTS = 4;
const PAUSE_MS = 40;
export const LOG_TABLE = 'CREATE TABLE log(id INTEGER PRIMARY KEY)';

export class VolumeWriters {
  /** The statements that failed. */
  readonly failures: string[] = [];
  /** The latencies of commits are added to this list, which the caller may exchange. */
  latenciesMs: number[] = [];
  readonly #urls: readonly string[];
  readonly #token: string;
  readonly #rows = new Map<string, number[]>();
  #lastId = 0;
  #running: Promise<unknown> | null = null;
  #isStopping = false;

  constructor(urls: readonly string[], token: string) {
    this.#urls = urls;
    this.#token = token;
  }

  get acknowledged(): number {
    return this.#lastId - this.failures.length;
  }

  /** Returns the first value of the result. */
  async run(volume: string, sql: string, { authToken = this.#token, at = 0 } = {}): Promise<unknown> {
    const client = createClient({ url: `${this.#urls[at % this.#urls.length]}/${volume}/`, authToken });
    return (await client.execute(sql).finally(() => client.close())).rows[0]?.[0];
  }

  async insert(volume: string): Promise<void> {
    const id = ++this.#lastId;
    const startMs = performance.now();
    try {
      await this.run(volume, `INSERT INTO log VALUES (${id})`, { at: id });
      this.latenciesMs.push(performance.now() - startMs);
      this.#rows.set(volume, [...(this.#rows.get(volume) ?? []), id]);
    } catch (error) {
      this.failures.push(`${volume}, row ${id}: ${error}`);
    }
  }

  /** Notes that a clone or a snapshot has what `source` has now. */
  noteCopy(source: string, copy: string): void {
    this.#rows.set(copy, this.#rows.get(source) ?? []);
  }

  start(pick: () => string): void {
    this.#isStopping = false;
    const write = async (): Promise<void> => {
      for (; !this.#isStopping; await sleep(PAUSE_MS)) await this.insert(pick());
    };
    this.#running = Promise.all(Array.from({ length: CLIENTS }, write));
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#running;
  }

  /** Describes how the volume differs from the acknowledged rows, or returns null. */
  async differenceIn(volume: string, authToken?: string): Promise<string | null> {
    const expected = (this.#rows.get(volume) ?? []).toSorted((a, b) => a - b).join();
    const sql = "SELECT coalesce(group_concat(id), '') FROM (SELECT id FROM log ORDER BY id)";
    const found = await this.run(volume, sql, { authToken }).catch(String);
    return found === expected ? null : `${volume} has ${found}, but ${expected} were acknowledged`;
  }
}
