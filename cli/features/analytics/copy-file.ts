/**
 * The file of a copy: its default place, its creation, its lock and the state that it records. DuckDB lets either one
 * process write a file or any number read it, so a process attaches the file only while it works on it.
 */
import { createHash } from 'node:crypto';
import { access, constants, link, mkdir, open, rename, rm, stat } from 'node:fs/promises';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { closing } from '../../../src/base/cleanup.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import type { CliContext } from '../../terminal/context.ts';
import { OWN_SCHEMA, type TableLayout } from './copied-table.ts';
import { DuckSession, failureOf, textLiteral } from './duckdb.ts';

/** A copy is a cache, so a release that needs more than the state has loads the volume again. */
const FORMAT = 1;
const MAGIC = { text: 'DUCK', at: 8 } as const;
const LOCK_POLL_MS = 50;
const SILENT_WAIT_MS = 2_000;

export interface CopyState {
  readonly format: number;
  /** The position that the rows have reached, or null before the first load. It may lie inside the snapshot. */
  readonly cursor: string | null;
  /** The names after `--table`, in lower case and sorted. The list is empty for all tables. */
  readonly selection: readonly string[];
  readonly tables: readonly TableLayout[];
}

export const EMPTY_STATE: CopyState = { format: FORMAT, cursor: null, selection: [], tables: [] };

export interface CopyName {
  readonly origin: string;
  readonly volume: string;
  readonly isPast: boolean;
  readonly selection: readonly string[];
}

/** Each selection of tables has its own file, and so has the past, so that they do not replace each other. */
export function defaultCopyPath(
  { origin, volume, isPast, selection }: CopyName,
  env: CliContext['env'],
): string {
  const ofSystem: Readonly<Record<string, string | undefined>> = {
    darwin: join(homedir(), 'Library', 'Caches'),
    win32: env.LOCALAPPDATA,
  };
  const cache = env.XDG_CACHE_HOME || (ofSystem[process.platform] ?? join(homedir(), '.cache'));
  const hash = createHash('sha256').update(JSON.stringify(selection)).digest('hex').slice(0, 8);
  const name = `${volume}${isPast ? '@past' : ''}${selection.length > 0 ? `.${hash}` : ''}.duckdb`;
  return join(cache, 'tidemark', 'copies', new URL(origin).host.replace(/[^\w.-]/g, '_'), name);
}

export class CopyFile {
  readonly path: string;
  readonly #isDefault: boolean;
  readonly #say: (text: string) => void;

  /** Only the folder of a default path is created, because a missing one in another path may be a typing error. */
  constructor(path: string, isDefault: boolean, say: (text: string) => void) {
    this.path = path;
    this.#isDefault = isDefault;
    this.#say = say;
  }

  /** Creates an empty copy unless the file has content. Rejects if that content is not a DuckDB database. */
  async prepare(): Promise<void> {
    const existing = await stat(this.path).catch(() => null);
    if (existing === null || (existing.isFile() && existing.size === 0))
      return this.#create(existing !== null);
    if (!existing.isFile())
      throw badRequest(`${this.path} is not a regular file`, { nextStep: 'Name a file after --copy.' });
    const file = await open(this.path);
    const { buffer } = await file
      .read(Buffer.alloc(MAGIC.text.length), { position: MAGIC.at })
      .finally(() => file.close());
    if (buffer.toString() !== MAGIC.text) throw this.#notACopy();
  }

  /** Runs `work` with the copy attached for writing. The file's log and scratch files are private too. */
  async write<T>(
    signal: AbortSignal,
    work: (session: DuckSession, state: CopyState) => Promise<T>,
  ): Promise<T> {
    return privately(async () => {
      // DuckDB's memory use grows with its threads, and the stream could not keep more of them busy.
      const settings = { memory_limit: '384MiB', threads: '2', temp_directory: `${this.path}.tmp` };
      using session = closing(await DuckSession.open(settings));
      return await work(session, await this.attach(session, 'READ_WRITE', signal));
    });
  }

  /** Makes the copy the session's default database, once no other process is in the way. */
  async attach(
    session: DuckSession,
    mode: 'READ_ONLY' | 'READ_WRITE',
    signal: AbortSignal,
  ): Promise<CopyState> {
    for (let waitedMs = 0; ; waitedMs += LOCK_POLL_MS) {
      try {
        await session.run(`ATTACH ${textLiteral(this.path)} AS copy (TYPE duckdb, ${mode}); USE copy`);
        break;
      } catch (error) {
        const { message } = failureOf(error);
        if (!/Could not set lock|being used by another process/.test(message)) throw this.failure(error);
        if (waitedMs === SILENT_WAIT_MS)
          this.#say(
            `Waiting for process ${/PID (\d+)/.exec(message)?.[1] ?? '?'}, which is using ${this.path}…`,
          );
      }
      await sleep(LOCK_POLL_MS);
      signal.throwIfAborted();
    }
    const [text] = await session.firstRow(`FROM copy.${OWN_SCHEMA}.state`).catch((error: unknown) => {
      throw /does not exist/.test(failureOf(error).message) ? this.#notACopy() : this.failure(error);
    });
    const state = JSON.parse(String(text)) as CopyState;
    if (state.format === FORMAT) return state;
    throw new TidemarkError('WRONG_FORMAT', `another release of Tidemark wrote ${this.path}`, {
      nextStep: 'Delete the file, and the next run loads a new copy.',
    });
  }

  async detach(session: DuckSession): Promise<void> {
    await session.run('USE memory; DETACH copy');
  }

  /** Describes an error of DuckDB. */
  failure(cause: unknown): TidemarkError {
    const { message } = failureOf(cause);
    const isFull = /No space left|quota/i.test(message);
    return new TidemarkError(
      isFull ? 'DISK_FULL' : 'IO_ERROR',
      `cannot use the copy ${this.path}: ${message}`,
      {
        cause,
        nextStep: isFull
          ? 'Free some space and run the command again, or choose another disk with --copy.'
          : 'If the file is damaged, delete it, and the next run loads a new copy. The volume is not affected.',
      },
    );
  }

  /** The file appears whole or not at all, and does not replace one that another process has just created. */
  #create(replacesEmpty: boolean): Promise<void> {
    const partial = `${this.path}.${process.pid}.partial`;
    return privately(async () => {
      if (this.#isDefault) await mkdir(dirname(this.path), { recursive: true });
      await access(dirname(this.path), constants.W_OK);
      await rm(partial, { force: true });
      const session = await DuckSession.open({});
      await session
        .run(`ATTACH ${textLiteral(partial)} AS copy; CREATE SCHEMA copy.${OWN_SCHEMA};
              CREATE TABLE copy.${OWN_SCHEMA}.state AS SELECT ${textLiteral(JSON.stringify(EMPTY_STATE))} AS state;
              DETACH copy`)
        .catch((error: unknown) => Promise.reject(this.failure(error)))
        .finally(() => session.close());
      if ((await stat(this.path).catch(() => null)) === null) await rm(`${this.path}.wal`, { force: true });
      await link(partial, this.path).catch((error: NodeJS.ErrnoException) =>
        error.code === 'EEXIST' && !replacesEmpty ? undefined : rename(partial, this.path),
      );
    }).finally(() => rm(partial, { force: true }));
  }

  #notACopy(): TidemarkError {
    return badRequest(`${this.path} exists, and is not a copy that tidemark analyze made`, {
      nextStep: 'Name another file with --copy, or delete this one.',
    });
  }
}

/** Only their owner can read the files and folders that `work` creates. */
async function privately<T>(work: () => Promise<T>): Promise<T> {
  const previous = process.umask(0o077);
  return work().finally(() => process.umask(previous));
}
