/** Applies to one volume the migrations that it lacks. After a failover or a lost response, the journal says where to go on. */
import { setTimeout as sleep } from 'node:timers/promises';
import { closing } from '../../../src/base/cleanup.ts';
import { isTidemarkError, type TidemarkError } from '../../../src/base/errors.ts';
import { type CodeSet, hasCodeIn, MIGRATION_RETRIES } from '../../../src/base/retry-codes.ts';
import type { AppliedMigration, ApplyOptions, JournalOptions } from './api.ts';
import { applyMigration, needsRecords, recordDeclared, runStatements } from './apply.ts';
import { delayAfter, MAX_ATTEMPTS } from './backoff.ts';
import type { Connect, SqlConnection } from '../../remote/connection.ts';
import type { MigrationFolder } from './folder.ts';
import type { Migration } from './formats/format.ts';
import { type JournalState, readJournal } from './journal.ts';
import { scriptOf } from './script.ts';

/** All hooks are optional. They also tell a caller what was done before a failure. */
export interface PendingHooks {
  /** Gets each reading of the journal. */
  readonly onJournal?: (state: JournalState) => void;
  /** Runs before each change, outside its transaction. If it returns false, the rest stays pending. */
  readonly mayChange?: (state: JournalState) => Promise<boolean>;
  readonly onBegin?: (migration: Migration) => void;
  /** Runs under the writer lock, before a migration changes anything. */
  readonly onLocked?: () => Promise<void>;
  readonly onApplied?: (applied: AppliedMigration) => void;
  /** Gets the migrations that `baseline` has recorded. */
  readonly onAssumed?: (migrations: readonly Migration[]) => void;
  readonly onNotice?: (text: string) => void;
  /** Runs before each new attempt. It may throw to give up. By default, it waits for `delayMs`. */
  readonly onRetry?: (error: TidemarkError, delayMs: number) => Promise<void>;
}

const MAY_HAVE_COMMITTED: CodeSet = new Set(['OUTCOME_UNKNOWN', 'UNAVAILABLE', 'DEPOSED', 'TIMEOUT']);
/** Another command's migration may hold the writer lock for long. Each attempt waits for it for five seconds by default. */
const MAX_BUSY_ATTEMPTS = 500;

export function isBehind(state: JournalState): boolean {
  return state.pending.length > 0 || needsRecords(state);
}

/** Reads the journal, and checks that the pending files can run. It changes nothing. */
export function pendingOf(
  connect: Connect,
  folder: MigrationFolder,
  options: JournalOptions,
  hooks: Pick<PendingHooks, 'onRetry'> = {},
): Promise<JournalState> {
  return attempted(connect, hooks, (connection) => readRunnable(connection, folder, options));
}

/** Resolves when the journal has every migration. Each one gets a new connection, whether or not the run was interrupted. */
export async function applyPending(
  connect: Connect,
  folder: MigrationFolder,
  options: ApplyOptions,
  hooks: PendingHooks = {},
): Promise<void> {
  const onNotice = hooks.onNotice ?? (() => {});
  /** The migration whose commit was sent last, until its outcome is known. */
  let sent: { readonly migration: Migration; readonly lockedAtMs: number } | null = null;
  const finish = async (connection: SqlConnection): Promise<void> => {
    if (sent === null) return;
    const { migration, lockedAtMs } = sent;
    sent = null;
    const { after, notices } = scriptOf(folder.format, migration);
    for (const notice of notices) onNotice(notice);
    await runStatements(connection, migration, after).catch((error: unknown) => {
      if (!isTidemarkError(error)) throw error;
      onNotice(`${migration.name} is applied, but its VACUUM failed: ${error.message}`);
    });
    hooks.onApplied?.({ name: migration.name, lockMs: Math.round(performance.now() - lockedAtMs) });
  };
  /** Returns true if nothing is left to do. */
  const step = async (connection: SqlConnection): Promise<boolean> => {
    const state = await readRunnable(connection, folder, options);
    hooks.onJournal?.(state);
    if (sent !== null && !state.pending.includes(sent.migration)) {
      await finish(connection);
      return false;
    }
    if (isBehind(state) && (await hooks.mayChange?.(state)) === false) return true;
    if (needsRecords(state)) {
      const assumed = await recordDeclared(connection, folder, options);
      hooks.onAssumed?.(assumed);
      return false;
    }
    const [migration] = state.pending;
    if (migration === undefined) return true;
    hooks.onBegin?.(migration);
    let lockedAtMs = 0;
    const earlier = sent;
    const isApplied = await applyMigration(connection, folder, migration, options, {
      onNotice,
      onLocked: async () => {
        await hooks.onLocked?.();
        lockedAtMs = performance.now();
      },
      onCommit: () => {
        sent = { migration, lockedAtMs };
      },
    }).catch((error: unknown) => {
      if (!hasCodeIn(error, MAY_HAVE_COMMITTED)) sent = earlier;
      throw error;
    });
    if (isApplied) await finish(connection);
    return isApplied && state.pending.length === 1;
  };
  while (!(await attempted(connect, hooks, step)));
}

async function readRunnable(
  connection: SqlConnection,
  folder: MigrationFolder,
  options: JournalOptions,
): Promise<JournalState> {
  const state = await readJournal(connection, folder, options);
  for (const migration of state.pending) scriptOf(folder.format, migration);
  return state;
}

async function attempted<T>(
  connect: Connect,
  { onRetry = (_error, delayMs) => sleep(delayMs) }: PendingHooks,
  work: (connection: SqlConnection) => Promise<T>,
): Promise<T> {
  for (let failures = 0, waits = 0; ;) {
    try {
      using connection = closing(await connect());
      return await work(connection);
    } catch (error) {
      if (!hasCodeIn(error, MIGRATION_RETRIES)) throw error;
      const isBusy = (error.code as string) === 'SQLITE_BUSY';
      if (isBusy ? ++waits === MAX_BUSY_ATTEMPTS : ++failures === MAX_ATTEMPTS) throw error;
      await onRetry(error, delayAfter(failures));
    }
  }
}
