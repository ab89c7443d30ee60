/**
 * Runs one statement on many volumes.
 *
 * Invariants
 * 1. Until the user has confirmed, every connection is limited to the role `read`. The compute node's refusal
 *    is what shows that the statement writes. The node skips `PRAGMA optimize` for that role, so it counts as a write.
 * 2. A statement that was sent without that limit is never sent to the same volume again.
 * 3. At most `jobs` volumes are running or waiting to be printed.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { FailedStatement } from '../../../client/remote/connection.ts';
import { HranaSqlClient } from '../../../client/remote/hrana-client.ts';
import { type Target, withVolume } from '../../../client/remote/target.ts';
import { mayAnalyze } from '../../../compute-node/engine/sql/text.ts';
import { closing } from '../../../src/base/cleanup.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import {
  hasCodeIn,
  MIGRATION_RETRIES,
  MAY_HAVE_COMMITTED,
  REFUSED_WHOLE,
} from '../../../src/base/retry-codes.ts';
import { RowSpool } from './row-spool.ts';

/** Long enough for a failover, or for a compute node's restart. */
const OUTAGE_TIMEOUT_MS = 30_000;
const RETRY_MS = 250;
/** The column of the one row that stands for a statement without a result. */
const CHANGES = 'changes';

export type Outcome =
  | { readonly state: 'done'; readonly columns: readonly string[]; readonly rows: RowSpool }
  | { readonly state: 'failed' | 'unknown'; readonly error: unknown }
  | { readonly state: 'skipped' };

interface StatementRunOptions {
  readonly target: Target;
  /** A read target or a point in time for every volume, such as `@-15m`, or the empty string. */
  readonly suffix: string;
  readonly sql: string;
  readonly jobs: number;
  /** Resolves with true if the statement may write. It is called at most once. */
  readonly confirm: () => Promise<boolean>;
}

export class StatementRun {
  readonly #options: StatementRunOptions;
  /** The attempts under way, each with true once it has sent a write. */
  readonly #attempts = new Map<AbortController, boolean>();
  #confirmed: Promise<boolean> | null = null;
  #isStopped = false;
  /** Shared, so that a dead cluster costs one timeout instead of one for each volume. */
  #outageSinceMs: number | null = null;

  constructor(options: StatementRunOptions) {
    this.#options = options;
  }

  /** Yields each volume's outcome in the given order. Its rows can be read until the next is requested. */
  async *outcomes(volumes: readonly string[]): AsyncGenerator<readonly [string, Outcome]> {
    if (mayAnalyze(this.#options.sql)) this.#confirmed = this.#options.confirm();
    const running = volumes.slice(0, this.#options.jobs).map((volume) => this.#runOn(volume));
    for (const [i, volume] of volumes.entries()) {
      const outcome = await running.shift()!;
      yield [volume, outcome];
      if (outcome.state === 'done') await outcome.rows.clear();
      const next = volumes[i + this.#options.jobs];
      if (next !== undefined) running.push(this.#runOn(next));
    }
  }

  /** Starts nothing more, and ends the reads. Returns true if writes go on, which a second call ends too. */
  stop(): boolean {
    const endsWrites = this.#isStopped;
    this.#isStopped = true;
    for (const [attempt, hasSentWrite] of this.#attempts)
      if (endsWrites || !hasSentWrite) attempt.abort(new TidemarkError('INTERRUPTED', 'interrupted'));
    return [...this.#attempts.keys()].some(({ signal }) => !signal.aborted);
  }

  async #runOn(volume: string): Promise<Outcome> {
    let failingSinceMs: number | null = null;
    for (;;) {
      const mayWrite = this.#confirmed !== null;
      if (mayWrite && !(await this.#confirmed)) this.#isStopped = true;
      if (this.#isStopped) return { state: 'skipped' };
      const attempt = new AbortController();
      const rows = new RowSpool();
      this.#attempts.set(attempt, false);
      try {
        const columns = await this.#attempt(volume, mayWrite, attempt, rows);
        this.#outageSinceMs = null;
        return { state: 'done', columns, rows };
      } catch (error) {
        await rows.clear();
        if (this.#attempts.get(attempt)) {
          const isKnown =
            error instanceof FailedStatement
              ? !MAY_HAVE_COMMITTED.has(error.code)
              : hasCodeIn(error, REFUSED_WHOLE);
          return { state: isKnown ? 'failed' : 'unknown', error };
        }
        if (this.#isStopped) return { state: 'skipped' };
        if (!mayWrite && needsHigherRole(error)) {
          this.#confirmed ??= this.#options.confirm();
          continue;
        }
        // A statement that has used up its own time limit would do so again.
        if (
          !hasCodeIn(error, MIGRATION_RETRIES) ||
          (error instanceof FailedStatement && error.code === 'TIMEOUT')
        )
          return { state: 'failed', error };
        this.#outageSinceMs ??= performance.now();
        failingSinceMs ??= this.#outageSinceMs;
        if (performance.now() - failingSinceMs > OUTAGE_TIMEOUT_MS) return { state: 'failed', error };
      } finally {
        this.#attempts.delete(attempt);
      }
      await sleep(RETRY_MS);
    }
  }

  /** Runs the statement on a new connection, and returns the names of its columns. */
  async #attempt(
    volume: string,
    mayWrite: boolean,
    attempt: AbortController,
    rows: RowSpool,
  ): Promise<readonly string[]> {
    const { target, suffix, sql } = this.#options;
    const { signal } = attempt;
    using client = closing(
      await HranaSqlClient.open(
        withVolume(target, volume + suffix),
        mayWrite ? { signal } : { signal, maxRole: 'read' },
      ),
    );
    let columns: readonly string[] = [];
    this.#attempts.set(attempt, mayWrite);
    await client.run([{ sql }], async (event) => {
      if (event.kind === 'step-error') throw new FailedStatement(event.error, event.step);
      if (event.kind === 'step-begin') columns = event.columns.map(({ name }) => name);
      else if (event.kind === 'rows') await rows.add(event.rows);
      else if (event.kind === 'step-end' && columns.length === 0)
        await rows.add([[BigInt(event.affectedRows)]]);
    });
    return columns.length === 0 ? [CHANGES] : columns;
  }
}

/** SQLITE_AUTH is also the code of statements that no role allows. */
function needsHigherRole(error: unknown): boolean {
  return (
    error instanceof FailedStatement &&
    String(error.code) === 'SQLITE_AUTH' &&
    error.message.includes('requires the role')
  );
}
