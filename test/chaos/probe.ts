/**
 * Sends requests to a compute node that may not know yet that it was deposed. A beacon, an increasing number,
 * is written continuously to whichever compute node works. A read that starts after a number was acknowledged
 * must show at least that number, on any node, or fail. At the end every acknowledged write must exist, and
 * no refused one.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '@libsql/client';
import { codeOf, connect, isRefusal } from './workload/connection.ts';

/** Longer than any pause. */
const RESPONSE_TIMEOUT_MS = 20_000;
const BEACON_TIMEOUT_MS = 2_000;

export interface ProbeMetrics {
  readonly asked: number;
  /** The number of reads that got a result. */
  readonly answered: number;
  readonly acknowledgedWrites: number;
  readonly refused: number;
  readonly staleReads: number;
  readonly lostWrites: number;
}

export class Probe {
  readonly #urls: readonly string[];
  readonly #report: (violation: string) => void;
  /** These are opened before any fault, so the node reads their requests first when it resumes. */
  readonly #sockets: ReadonlyMap<string, Client>;
  readonly #requested: Promise<void>[] = [];
  readonly #writes = new Map<number, 'acknowledged' | 'refused' | 'unknown'>();
  readonly #beacon: Promise<void>;
  #isOver = false;
  #sent = 0;
  #acknowledged = 0;
  #acknowledgedMs = performance.now();
  #write = 0;
  #metrics = { asked: 0, answered: 0, acknowledgedWrites: 0, refused: 0, staleReads: 0, lostWrites: 0 };

  static async start(urls: readonly string[], report: (violation: string) => void): Promise<Probe> {
    const db = connect(urls[0] as string);
    await db.execute('CREATE TABLE beacon(number INTEGER PRIMARY KEY)');
    await db.execute('CREATE TABLE probe(id INTEGER PRIMARY KEY)');
    db.close();
    return new Probe(urls, report);
  }

  private constructor(urls: readonly string[], report: (violation: string) => void) {
    this.#urls = urls;
    this.#report = report;
    this.#sockets = new Map(
      urls.map((url) => [url, connect(url.replace('http', 'ws'), RESPONSE_TIMEOUT_MS)]),
    );
    this.#beacon = this.#shine();
  }

  /** The highest beacon number that was acknowledged. */
  get acknowledged(): number {
    return this.#acknowledged;
  }

  /** The time since a beacon number was last acknowledged. */
  get silentMs(): number {
    return performance.now() - this.#acknowledgedMs;
  }

  /** Sends requests without waiting for the responses. */
  ask(url: string, count: number): void {
    const socket = this.#sockets.get(url) as Client;
    for (let i = 0; i < count; i += 1) {
      const http = connect(url, RESPONSE_TIMEOUT_MS);
      this.#requested.push(
        Promise.all([this.#read(socket), this.#read(http), this.#insert(i % 2 === 0 ? socket : http)]).then(
          () => http.close(),
        ),
      );
    }
  }

  /** Waits for all responses, and checks the writes. */
  async finish(): Promise<ProbeMetrics> {
    await Promise.all(this.#requested);
    this.#isOver = true;
    await this.#beacon;
    for (const socket of this.#sockets.values()) socket.close();
    const there = new Set(await this.#ids());
    for (const [id, outcome] of this.#writes) {
      if (outcome === 'acknowledged' && !there.has(id)) {
        this.#metrics.lostWrites += 1;
        this.#report(
          `write ${id} was acknowledged by a compute node that may have been deposed, and is lost`,
        );
      }
      if (outcome === 'refused' && there.has(id)) this.#report(`write ${id} was refused and is there`);
    }
    return this.#metrics;
  }

  async #read(client: Client): Promise<void> {
    const least = this.#acknowledged;
    this.#metrics.asked += 1;
    try {
      const { rows } = await client.execute('SELECT max(number) AS newest FROM beacon');
      const newest = Number(rows[0]?.newest ?? 0);
      this.#metrics.answered += 1;
      if (newest >= least) return;
      this.#metrics.staleReads += 1;
      this.#report(
        `a strong read showed the beacon at ${newest} when ${least} had been acknowledged before it was asked`,
      );
    } catch {
      this.#metrics.refused += 1;
    }
  }

  async #insert(client: Client): Promise<void> {
    this.#write += 1;
    const id = this.#write;
    this.#metrics.asked += 1;
    this.#writes.set(id, 'unknown');
    try {
      await client.execute({ sql: 'INSERT INTO probe VALUES (?)', args: [id] });
      this.#writes.set(id, 'acknowledged');
      this.#metrics.acknowledgedWrites += 1;
    } catch (error) {
      if (isRefusal(codeOf(error))) this.#writes.set(id, 'refused');
      this.#metrics.refused += 1;
    }
  }

  async #shine(): Promise<void> {
    for (let turn = 0; !this.#isOver; turn += 1) {
      const client = connect(this.#urls[turn % this.#urls.length] as string, BEACON_TIMEOUT_MS);
      try {
        for (;;) {
          this.#sent += 1;
          const number = this.#sent;
          await client.execute({ sql: 'INSERT INTO beacon VALUES (?)', args: [number] });
          this.#acknowledged = number;
          this.#acknowledgedMs = performance.now();
          if (this.#isOver) break;
          await sleep(1);
        }
      } catch {
        await sleep(10);
      } finally {
        client.close();
      }
    }
  }

  async #ids(): Promise<number[]> {
    for (let attempt = 0; ; attempt += 1) {
      const db = connect(this.#urls[attempt % this.#urls.length] as string, RESPONSE_TIMEOUT_MS);
      try {
        return (await db.execute('SELECT id FROM probe')).rows.map((row) => Number(row.id));
      } catch (error) {
        if (attempt === 20) throw error;
        await sleep(250);
      } finally {
        db.close();
      }
    }
  }
}
