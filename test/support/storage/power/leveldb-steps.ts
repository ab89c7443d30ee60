/**
 * Infers LevelDB's file operations from a store's files before and after. LevelDB always takes the same steps
 * (google/leveldb: DBImpl::Recover, DBImpl::CompactMemTable, VersionSet::LogAndApply, SetCurrentFile,
 * DBImpl::DeleteObsoleteFiles), and leveldb-steps.test.ts compares the result with its system calls.
 *
 * Its info log (LOG) and lock file are omitted, because nothing depends on them.
 */
import { type LoggedRecord, readLog } from '../../../../storage-node/adapters/leveldb-files/log-format.ts';
import {
  type StoreVersion,
  replayVersionEdits,
} from '../../../../storage-node/adapters/leveldb-files/version-edits.ts';
import type { DiskStep } from './volatile-disk.ts';

/** A store's files by name. */
export type StoreFiles = ReadonlyMap<string, Uint8Array>;

const NO_BYTES = new Uint8Array(0);
/** The first record that a new store writes: the comparator, log 0, next file 2, last sequence 0. */
const FIRST_MANIFEST = Buffer.from(
  '95 7c b9 c5 22 00 01 01 1a 6c 65 76 65 6c 64 62 2e 42 79 74 65 77 69 73 65 43 6f 6d 70 61 72 61 74 6f 72 02 00 03 02 04 00'.replaceAll(
    ' ',
    '',
  ),
  'hex',
);

/**
 * Returns steps with paths below `store`. The two states may be separated by at most one opening, or by
 * changes whose tables all still exist.
 */
export function levelDbSteps(store: string, before: StoreFiles, after: StoreFiles): readonly DiskStep[] {
  if (isSame(before, after)) return [];
  const steps = new Steps(store, before, after);
  if (!before.has('CURRENT') && after.has('CURRENT')) steps.beginStore();
  steps.changeVersions();
  steps.removeRest();
  steps.appendToLogs();
  return steps.taken;
}

class Steps {
  readonly taken: DiskStep[] = [];
  readonly #store: string;
  readonly #after: StoreFiles;
  /** The files after the steps so far. */
  readonly #files: Map<string, Uint8Array>;
  /** The tables of the current version. */
  #tables: ReadonlySet<number>;

  constructor(store: string, before: StoreFiles, after: StoreFiles) {
    this.#store = store;
    this.#files = new Map(before);
    this.#tables = new Set(versionIn(before)?.tables.map(({ number }) => number));
    this.#after = after;
  }

  beginStore(): void {
    this.#make('MANIFEST-000001');
    this.#write('MANIFEST-000001', FIRST_MANIFEST);
    this.#makeCurrent('MANIFEST-000001');
  }

  /**
   * Each change is appended to the MANIFEST. The first change of an opening starts a new MANIFEST, after a
   * record of the whole previous state.
   */
  changeVersions(): void {
    const name = manifestIn(this.#after);
    if (name === null) return;
    const bytes = this.#after.get(name) as Uint8Array;
    const isNew = manifestIn(this.#files) !== name;
    let writtenBytes = isNew ? 0 : (this.#files.get(name)?.length ?? 0);
    const { records } = readLog(bytes);
    for (const [index, { endsAt }] of records.entries()) {
      if (endsAt <= writtenBytes) continue;
      const isBeginning = isNew && index === 0;
      const version = versionOf(records.slice(0, isBeginning ? 2 : index + 1));
      this.#makeNumbered(version);
      if (isBeginning) this.#make(name);
      this.#write(name, bytes.subarray(writtenBytes, endsAt), writtenBytes);
      writtenBytes = endsAt;
      if (isBeginning) continue;
      this.#take({ kind: 'sync', path: this.#store });
      this.#sync(name);
      if (isNew && index === 1) this.#makeCurrent(name);
      this.#removeObsolete(name, version);
    }
  }

  /** Removes the files that an earlier change made obsolete. */
  removeRest(): void {
    for (const name of this.#files.keys()) if (!this.#after.has(name)) this.#remove(name);
  }

  appendToLogs(): void {
    for (const [name, bytes] of this.#after) {
      if (name.endsWith('.log') && !this.#files.has(name)) this.#make(name);
      const writtenBytes = this.#files.get(name)?.length ?? 0;
      if (name.endsWith('.log') && bytes.length > writtenBytes)
        this.#write(name, bytes.subarray(writtenBytes), writtenBytes);
    }
  }

  /**
   * Creates a version's log and new tables in the order of their numbers. A table may replace one that an
   * interrupted opening left behind.
   */
  #makeNumbered({ tables, firstLog }: StoreVersion): void {
    const made = tables
      .filter(({ number }) => !this.#tables.has(number))
      .map(({ number }) => `${padded(number)}.ldb`);
    const log = `${padded(firstLog)}.log`;
    if (!this.#files.has(log)) made.push(log);
    for (const name of made.sort()) {
      this.#make(name);
      if (name === log) continue;
      const bytes = this.#after.get(name);
      if (bytes === undefined)
        throw new Error(`table ${name} was created and deleted before it could be read`);
      this.#write(name, bytes);
      this.#sync(name);
    }
    this.#tables = new Set(tables.map(({ number }) => number));
  }

  #removeObsolete(manifest: string, { tables, firstLog }: StoreVersion): void {
    const live = new Set(tables.map(({ number }) => number));
    for (const name of [...this.#files.keys()].sort()) {
      const number = Number(/\d+/.exec(name)?.[0]);
      const isObsolete =
        (name.endsWith('.log') && number < firstLog) ||
        (name.endsWith('.ldb') && !live.has(number)) ||
        (name.startsWith('MANIFEST') && name < manifest) ||
        name.endsWith('.dbtmp');
      if (isObsolete && !this.#after.has(name)) this.#remove(name);
    }
  }

  #remove(name: string): void {
    this.#take({ kind: 'remove', path: this.#pathOf(name) });
    this.#files.delete(name);
  }

  #makeCurrent(manifest: string): void {
    const temporary = `${manifest.slice('MANIFEST-'.length)}.dbtmp`;
    const bytes = Buffer.from(`${manifest}\n`);
    this.#make(temporary);
    this.#write(temporary, bytes);
    this.#sync(temporary);
    this.#take({ kind: 'rename', path: this.#pathOf(temporary), to: this.#pathOf('CURRENT') });
    this.#files.delete(temporary);
    this.#files.set('CURRENT', bytes);
  }

  #make(name: string): void {
    this.#take({ kind: 'make', path: this.#pathOf(name) });
    this.#files.set(name, NO_BYTES);
  }

  #write(name: string, bytes: Uint8Array, offset = 0): void {
    this.#take({ kind: 'write', path: this.#pathOf(name), offset, bytes });
    this.#files.set(name, Buffer.concat([this.#files.get(name) ?? NO_BYTES, bytes]));
  }

  #sync(name: string): void {
    this.#take({ kind: 'sync', path: this.#pathOf(name) });
  }

  #take(step: DiskStep): void {
    this.taken.push(step);
  }

  #pathOf(name: string): string {
    return `${this.#store}/${name}`;
  }
}

/** Returns the manifest's name from CURRENT. */
function manifestIn(files: StoreFiles): string | null {
  const current = files.get('CURRENT');
  return current === undefined ? null : Buffer.from(current).toString().trimEnd();
}

function versionIn(files: StoreFiles): StoreVersion | null {
  const bytes = files.get(manifestIn(files) ?? '');
  return bytes === undefined ? null : versionOf(readLog(bytes).records);
}

function versionOf(changes: readonly LoggedRecord[]): StoreVersion {
  return replayVersionEdits(changes.map(({ data }) => data));
}

function padded(number: number): string {
  return String(number).padStart(6, '0');
}

function isSame(before: StoreFiles, after: StoreFiles): boolean {
  if (before.size !== after.size) return false;
  return [...after].every(([name, bytes]) => {
    const known = before.get(name);
    return known !== undefined && Buffer.compare(known, bytes) === 0;
  });
}
