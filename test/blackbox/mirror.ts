/**
 * A consumer that keeps a copy of one volume from its change stream, through nginx. It resumes from its cursor
 * after every interruption, and starts again only if the volume was dropped.
 */
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ChangeEvent } from '../../compute-node/features/changes/format/events.ts';
import { ChangeMirror } from '../support/features/changes/change-mirror.ts';
import type { Admin } from './admin.ts';
import { pauseFile } from './applications/worker.ts';
import { messageOf } from './errors.ts';
import { nowMs, type Recorder } from './history.ts';

const RETRY_PAUSE_MS = 200;
const CATCH_UP_TIMEOUT_MS = 60_000;
const TRANSIENT_CODES = [
  'UNAVAILABLE',
  'NO_QUORUM',
  'DATA_AT_RISK',
  'DEPOSED',
  'VOLUME_HELD',
  'VOLUME_NOT_FOUND',
];

type Line = ChangeEvent | { readonly kind: 'error'; readonly error: { readonly code: string } };

export interface MirrorOptions {
  readonly volume: string;
  readonly proxies: readonly string[];
  readonly directory: string;
  readonly net: boolean;
  readonly record: Recorder;
}

export class Mirror {
  readonly #options: MirrorOptions;
  #copy = new ChangeMirror();
  #connection = new AbortController();
  #isStopped = false;

  constructor(options: MirrorOptions) {
    this.#options = options;
    this.#follow().catch((error: unknown) => this.#violation(messageOf(error)));
  }

  stop(): void {
    this.#isStopped = true;
    this.#connection.abort();
  }

  /** Waits until the copy includes the commit with this LSN. */
  async reach(lsn: number): Promise<void> {
    const deadlineMs = nowMs() + CATCH_UP_TIMEOUT_MS;
    while (Number(this.#copy.cursor?.split('.')[1] ?? 0) < lsn) {
      if (nowMs() > deadlineMs) return this.#violation(`it does not reach ${lsn} from ${this.#copy.cursor}`);
      await sleep(RETRY_PAUSE_MS);
    }
  }

  /** Waits for a marker commit, then compares every table. Nothing else may write to the volume meanwhile. */
  async compare(admin: Admin): Promise<void> {
    const { volume } = this.#options;
    await admin.script(volume, ['CREATE TABLE IF NOT EXISTS marker(n)']);
    const deadlineMs = nowMs() + CATCH_UP_TIMEOUT_MS;
    while (!this.#copy.tableNames.includes('marker')) {
      if (nowMs() > deadlineMs) return this.#violation(`it does not catch up from ${this.#copy.cursor}`);
      await sleep(RETRY_PAUSE_MS);
    }
    const select = async (sql: string): Promise<unknown[][]> => {
      type Response = { result: { rows: { type: string; value?: unknown }[][] } };
      const { result } = await admin.json<Response>('POST', `/${volume}/v1/execute`, {
        body: { stmt: { sql } },
      });
      return result.rows.map((row) =>
        row.map(({ type, value = null }) => (type === 'integer' ? Number(value) : value)),
      );
    };
    const tables = (await select("SELECT name FROM sqlite_schema WHERE type = 'table' ORDER BY 1")).map(
      String,
    );
    if (tables.join() !== this.#copy.tableNames.join())
      this.#violation(`it has the tables ${this.#copy.tableNames}`);
    for (const table of tables) {
      const rows = (await select(`SELECT * FROM ${table}`)).map((row) => JSON.stringify(row)).sort();
      const copied = this.#copy.rowsOf(table);
      if (rows.join() !== copied.join())
        this.#violation(`its ${copied.length} rows of ${table} differ from the volume's ${rows.length}`);
    }
  }

  async #follow(): Promise<void> {
    const { volume, directory, proxies } = this.#options;
    // A stream would reopen a volume that the operator wants to see closed.
    const isPaused = (): boolean => existsSync(pauseFile(directory, volume));
    const watch = setInterval(() => isPaused() && this.#connection.abort(), RETRY_PAUSE_MS).unref();
    for (let attempt = 0; !this.#isStopped; attempt += 1) {
      const code = isPaused() ? null : await this.#read(proxies[attempt % proxies.length] as string);
      this.#copy.rollBack();
      if (code === 'VOLUME_DROPPED' && volume !== 'main') this.#copy = new ChangeMirror();
      else if (code !== null && !TRANSIENT_CODES.includes(code))
        throw new Error(`its stream ended with ${code}`);
      await sleep(RETRY_PAUSE_MS);
    }
    clearInterval(watch);
  }

  /** Applies one connection's events. Returns the error code that ended it, or null if it broke. */
  async #read(proxy: string): Promise<string | null> {
    const { volume, net } = this.#options;
    const start = this.#copy.cursor === undefined ? 'snapshot=true' : `from=${this.#copy.cursor}`;
    this.#connection = new AbortController();
    const { signal } = this.#connection;
    const response = await fetch(`${proxy}/-/volumes/${volume}/changes?${start}&net=${net}`, {
      signal,
    }).catch(() => null);
    if (response?.body == null) return null;
    if (!response.ok) return /"code":"(\w+)"/.exec(await response.text().catch(() => ''))?.[1] ?? null;
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ''; ;) {
      const text = (await reader.read().catch(() => null))?.value;
      if (text === undefined) return null;
      const lines = (rest + text).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) {
        const event = JSON.parse(line) as Line;
        if (event.kind === 'error') return event.error.code;
        this.#copy.apply(event);
      }
    }
  }

  #violation(text: string): void {
    this.#options.record({ kind: 'violation', text: `the mirror of ${this.#options.volume}: ${text}` });
  }
}
