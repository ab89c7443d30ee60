/**
 * Volumes that are written through all faults, and whose acknowledged rows are known. Each transaction adds a small
 * row to `log` and overwrites all of `body`, so a volume hardly grows and a partial commit shows.
 */
import type { InStatement, ResultSet } from '@libsql/client';
import { inParallel } from '../../../bench/many-volumes.ts';
import { Connection } from '../workload/connection.ts';
import type { Admin } from './admin.ts';

const SCHEMA = [
  'CREATE TABLE IF NOT EXISTS log(place INTEGER PRIMARY KEY, id INTEGER NOT NULL)',
  'CREATE TABLE IF NOT EXISTS body(part INTEGER PRIMARY KEY, id INTEGER NOT NULL, bytes BLOB NOT NULL)',
];
export const CONTENT = `SELECT (SELECT json_group_array(id) FROM log),
  (SELECT count(*) FROM body WHERE id = (SELECT id FROM log ORDER BY place DESC LIMIT 1))`;
const LARGE = 'large';
/** A part has 1,000 bytes. */
const LARGE_PARTS = 5_000;
/** A client that repeats a large commit too soon only adds to the load that delays it. */
const LARGE_LIMIT_MS = 90_000;
const SMALL_PARTS = 2;
/** This share of the volumes is dropped and replaced in turn. The others live for the whole run. */
const PASSING_SHARE = 0.1;

interface Rows {
  readonly sent: Set<number>;
  readonly acknowledged: number[];
}

export class Customers {
  readonly counts = { writes: 0, failedWrites: 0, largeCommits: 0, signUps: 0, drops: 0 };
  readonly #admin: Admin;
  readonly #report: (violation: string) => void;
  readonly #rows = new Map<string, Rows>();
  /** The volumes that get small writes. The next one is first. */
  #queue: string[] = [];
  readonly #passing: string[] = [];
  #lastId = 0;

  constructor(admin: Admin, report: (violation: string) => void) {
    this.#admin = admin;
    this.#report = report;
  }

  get names(): string[] {
    return [...this.#rows.keys()];
  }

  async prepare(volumes: number): Promise<void> {
    await this.#create(LARGE);
    await inParallel(4, 1, volumes, (i) => this.#signUp(`customer-${i}`, i <= volumes * PASSING_SHARE));
  }

  /** A fault may make this write fail. */
  async writeNext(url: string): Promise<void> {
    const name = this.#queue.shift();
    if (name === undefined) return;
    this.#queue.push(name);
    await this.write(url, name).catch(() => {
      this.counts.failedWrites += 1;
    });
  }

  async writeLarge(): Promise<void> {
    await this.#admin.insist('make a large commit', (url) => this.write(url, LARGE));
    this.counts.largeCommits += 1;
  }

  /** Signs a new customer up, and checks and drops the oldest passing one. */
  async turnOver(): Promise<void> {
    this.counts.signUps += 1;
    await this.#signUp(`newcomer-${this.counts.signUps}`, true);
    const name = this.#passing.shift() as string;
    this.#queue = this.#queue.filter((other) => other !== name);
    await this.check(name);
    this.#rows.delete(name);
    await this.#admin.drop(name);
    this.counts.drops += 1;
  }

  async write(url: string, name: string): Promise<void> {
    const rows = this.#rows.get(name) as Rows;
    const id = ++this.#lastId;
    rows.sent.add(id);
    await batch(`${url}/${name}/`, 'write', [
      `INSERT INTO log(id) VALUES (${id})`,
      `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${partsOf(name)})
       REPLACE INTO body SELECT i, ${id}, randomblob(1000) FROM n`,
    ]);
    rows.acknowledged.push(id);
    this.counts.writes += 1;
  }

  /** Checks the volume in the cluster. */
  async check(name: string): Promise<void> {
    const before = this.#rows.get(name)?.acknowledged.length;
    const [result] = await this.#admin.insist(`read ${name}`, (url) =>
      batch(`${url}/${name}/`, 'read', [CONTENT]),
    );
    this.compare(name, 'the cluster', result?.rows[0], before);
  }

  /** `content` is the row of CONTENT. It must have the first `count` acknowledged writes, by default all. */
  compare(name: string, place: string, content: unknown, count?: number): void {
    const { sent, acknowledged } = this.#rows.get(name) as Rows;
    const { 0: ids, 1: parts } = content as { 0: string; 1: number };
    const found: number[] = JSON.parse(ids);
    const distinct = new Set(found);
    const report = (what: string): void => this.#report(`${name} in ${place} ${what}`);
    const lost = acknowledged.slice(0, count).filter((id) => !distinct.has(id));
    if (lost.length > 0) report(`lacks ${lost.length} acknowledged rows: ${lost.slice(0, 10)}`);
    if (distinct.size < found.length) report('has a row twice');
    if (found.some((id) => !sent.has(id))) report('has a row that was never sent to it');
    if (Number(parts) !== partsOf(name))
      report(`has ${parts} of the ${partsOf(name)} parts of its last commit`);
  }

  async #signUp(name: string, isPassing: boolean): Promise<void> {
    await this.#create(name);
    this.#queue.push(name);
    if (isPassing) this.#passing.push(name);
  }

  async #create(name: string): Promise<void> {
    await this.#admin.create(name);
    this.#rows.set(name, { sent: new Set(), acknowledged: [] });
    await this.#admin.insist(`fill ${name}`, async (url) => {
      await batch(`${url}/${name}/`, 'write', SCHEMA);
      await this.write(url, name);
    });
  }
}

function partsOf(name: string): number {
  return name === LARGE ? LARGE_PARTS : SMALL_PARTS;
}

function batch(url: string, mode: 'read' | 'write', statements: InStatement[]): Promise<ResultSet[]> {
  const connection = new Connection(
    url.endsWith(`/${LARGE}/`) ? { url, timeoutMs: LARGE_LIMIT_MS } : { url },
  );
  return connection.within(connection.db.batch(statements, mode)).finally(() => connection.close());
}
