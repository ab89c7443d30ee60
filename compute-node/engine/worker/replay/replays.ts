/** The state that the recorded transactions of one volume share. */
import type { Lsn } from '../../../../src/log/lsn.ts';
import type { ClientMemory } from '../../client-memory.ts';
import type { KnownSchemas, SchemaVersion } from '../handle/schema-versions.ts';
import type { SqlHandle } from '../handle/sql-handle.ts';
import type { SqliteLibrary } from '../sqlite/sqlite-library.ts';
import type { Concurrency } from './concurrency.ts';
import { InputSource, PublicTime } from './statement-inputs.ts';
import { Transcript, type TranscriptMemory } from './transcript.ts';

interface Volume {
  readonly schemas: KnownSchemas;
  head(): Lsn;
}

export class Replays {
  readonly volume: Volume;
  /** Null if no transaction can be concurrent. */
  readonly concurrency: Concurrency | null;
  /** The number of replays, and of the transactions that ended in a conflict. */
  count = 0;
  conflicts = 0;
  readonly #memory: TranscriptMemory = { bytes: 0 };
  readonly #publicTime = new PublicTime();
  #inputs: InputSource;

  constructor(
    lib: SqliteLibrary,
    volume: Volume,
    newConcurrency: (replays: Replays) => Concurrency | undefined,
  ) {
    this.volume = volume;
    this.#inputs = InputSource.of(lib);
    this.concurrency = newConcurrency(this) ?? null;
  }

  get inputs(): InputSource {
    return this.#inputs;
  }

  get newestSchema(): SchemaVersion {
    return this.volume.schemas.at(this.volume.head());
  }

  /** Call it before the volume's statements run, because other volumes share the source of inputs. */
  beginTurn(): void {
    this.#inputs.publicTime = this.#publicTime;
  }

  replaceLibrary(lib: SqliteLibrary): void {
    this.#inputs = InputSource.of(lib);
  }

  /** Starts to record the transaction that `opening` has begun. Only a concurrent one has a `start`. */
  begin(handle: SqlHandle, opening: string, start: ClientMemory | null = null): Transcript {
    return new Transcript(withDeferredKeys(handle, opening), start, handle, this.#memory);
  }

  end(transcript: Transcript): void {
    transcript.release();
    this.concurrency?.end(transcript);
  }
}

/** A client can defer foreign keys just before BEGIN, and the rollback before a replay resets that. */
function withDeferredKeys(handle: SqlHandle, opening: string): string {
  const isDeferred = handle.hasState && handle.queryNumber('PRAGMA defer_foreign_keys') === 1;
  return isDeferred ? `PRAGMA defer_foreign_keys = ON; ${opening}` : opening;
}
