/** The state that the concurrent transactions of one volume share. */
import type { Lsn } from '../../../src/log/lsn.ts';
import type { KnownSchemas, SchemaVersion } from '../../engine/worker/handle/schema-versions.ts';
import type { SqlHandle } from '../../engine/worker/handle/sql-handle.ts';
import type { SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import { Contention } from './contention.ts';
import { ReservedRowids } from './reserved-rowids.ts';
import { InputSource, PublicTime } from '../../engine/worker/replay/statement-inputs.ts';
import { TableScans } from './table-scans.ts';
import { Transcript, type TranscriptMemory } from '../../engine/worker/replay/transcript.ts';

/** An idle concurrent transaction blocks no other client, but it keeps memory and a snapshot. */
export const CONCURRENT_IDLE_MS = 60_000;

interface Volume {
  readonly schemas: KnownSchemas;
  head(): Lsn;
}

export class Concurrency {
  readonly rowids: ReservedRowids;
  readonly contention: Contention;
  readonly scans = new TableScans();
  /** The volume setting that makes an interactive BEGIN IMMEDIATE concurrent. */
  isDefault = false;
  /** The number of replays, and of those that ended in a conflict. */
  replays = 0;
  conflicts = 0;
  readonly #volume: Volume;
  readonly #memory: TranscriptMemory = { bytes: 0 };
  readonly #publicTime = new PublicTime();
  #inputs: InputSource;
  #open = 0;

  constructor(lib: SqliteLibrary, volume: Volume, nowMs: () => number) {
    this.contention = new Contention(nowMs);
    this.#volume = volume;
    this.#inputs = InputSource.of(lib);
    this.rowids = new ReservedRowids(() => volume.head());
  }

  get inputs(): InputSource {
    return this.#inputs;
  }

  /** True while a concurrent transaction runs without the writer lock. */
  get isActive(): boolean {
    return this.#open > 0;
  }

  get newestSchema(): SchemaVersion {
    return this.#volume.schemas.at(this.#volume.head());
  }

  /** Call it before the volume's statements run, because other volumes share the source of inputs. */
  beginTurn(): void {
    this.#inputs.publicTime = this.#publicTime;
  }

  replaceLibrary(lib: SqliteLibrary): void {
    this.#inputs = InputSource.of(lib);
  }

  /** Makes the handle's new, empty transaction concurrent. */
  beginConcurrent(handle: SqlHandle, isWriterLockHeld: boolean): Transcript {
    const opening = withDeferredKeys(handle, 'BEGIN IMMEDIATE');
    if (this.#open === 0 && !isWriterLockHeld) this.rowids.reset();
    this.#open += 1;
    return new Transcript(opening, handle.memory, handle, this.#memory);
  }

  /** Starts to record the deferred transaction that the statement `opening` has begun. */
  beginDeferred(handle: SqlHandle, opening: string): Transcript {
    return new Transcript(withDeferredKeys(handle, opening), null, handle, this.#memory);
  }

  end(transcript: Transcript): void {
    transcript.release();
    this.contention.endTurn(transcript);
    if (transcript.isConcurrent) this.#open -= 1;
  }
}

/** A client can defer foreign keys just before BEGIN, and the rollback before a replay resets that. */
function withDeferredKeys(handle: SqlHandle, opening: string): string {
  const isDeferred = handle.hasState && handle.queryNumber('PRAGMA defer_foreign_keys') === 1;
  return isDeferred ? `PRAGMA defer_foreign_keys = ON; ${opening}` : opening;
}
