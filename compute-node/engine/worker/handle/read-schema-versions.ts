/**
 * Provides schema versions for a volume that another compute node writes to. The version is the schema cookie
 * in the database header, which SQLite changes with every schema change.
 */
import type { Lsn } from '../../../../src/log/lsn.ts';
import { SCHEMA_COOKIE_AT, u32 } from '../../database-file/sqlite-header.ts';
import type { PageSource, Reader } from '../vfs/page-source.ts';
import { ReadAhead } from '../vfs/read-ahead.ts';
import type { KnownSchemas, SchemaVersion } from './schema-versions.ts';
import { newPageCounters } from '../vfs/use-meter.ts';

/** An internal reader, whose pages are never shown to a client. */
const READER: Reader = {
  readAhead: new ReadAhead(0),
  knownSizePages: 1,
  isInterrupted: () => false,
  noteVersion: () => {},
  taken: newPageCounters(),
};

export class ReadSchemaVersions implements KnownSchemas {
  readonly only = null;
  readonly #source: Pick<PageSource, 'read'>;
  #last: { readonly readPoint: Lsn; readonly version: SchemaVersion } | null = null;

  constructor(source: Pick<PageSource, 'read'>) {
    this.#source = source;
  }

  /** Returns the schema version at `readPoint`. Throws if page 1 cannot be read. */
  at(readPoint: Lsn): SchemaVersion {
    if (this.#last?.readPoint === readPoint) return this.#last.version;
    const version = u32(this.#source.read(1, readPoint, READER), SCHEMA_COOKIE_AT);
    this.#last = { readPoint, version };
    return version;
  }
}
