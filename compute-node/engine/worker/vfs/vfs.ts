/**
 * The VFS, which routes SQLite's file calls to volume files and to temporary files. Each
 * WebAssembly instance has one.
 *
 * No exception may pass through SQLite's C frames. A TidemarkError becomes a result code and is kept for the
 * connection's error message. Anything else is a bug, which is reported through `onBug` and ends the engine.
 */
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { MemoryFile } from './memory-file.ts';
import type { PlainFile, TempFile } from './plain-file.ts';
import type { PragmaResult } from '../sqlite/pragmas.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';
import type { VolumeFile } from './volume-file.ts';

export const VFS_NAME = 'tidemark';

const OK = 0;
const BUSY = 5;
const NOMEM = 7;
const INTERRUPT = 9;
const NOTFOUND = 12;
const FULL = 13;
const CANTOPEN = 14;
const IOERR_READ = 10 | (1 << 8);
const IOERR_SHORT_READ = 10 | (2 << 8);
const IOERR_WRITE = 10 | (3 << 8);
const BUSY_SNAPSHOT = 5 | (2 << 8);
const OPEN_MAIN_DB = 0x100;
const OPEN_MAIN_JOURNAL = 0x800;
const OPEN_SUBJOURNAL = 0x2000;
const OPEN_WAL = 0x80000;
const FCNTL_PRAGMA = 14;
const FCNTL_COMMIT_PHASETWO = 22;
/** Declares that a write never damages adjacent bytes, so the journal need not cover whole sectors. */
const IOCAP_POWERSAFE_OVERWRITE = 0x1000;

/** What the VFS needs from the connection that has a volume file open. */
export interface VfsClient {
  readonly file: VolumeFile;
  /** True while a transaction has written to any of the connection's databases, including the temporary one. */
  readonly hasWriteTransaction: boolean;
  /** Records the cause of the error code that SQLite is about to report. */
  noteFailure(error: TidemarkError): void;
  /** Called before each read and write of the volume file. It may call into SQLite on other connections. */
  beforeTransfer(): void;
  /** Answers a PRAGMA, or returns null to let SQLite handle it. */
  pragma(name: string, argument: string | null): PragmaResult | null;
}

/**
 * The files beside a database that SQLite needs to read it: the journal of an interrupted transaction, and a
 * write-ahead log with commits that are not in the database file yet.
 */
export interface SidecarFiles {
  readonly journal: PlainFile | null;
  readonly wal: PlainFile | null;
}

const ALONE: SidecarFiles = { journal: null, wal: null };

/** The open files of one of the volumes that share the VFS. */
interface OwnFiles {
  readonly databases: Set<Pointer>;
  readonly statementJournals: Map<Pointer, TempFile>;
}

export interface Vfs {
  /** Makes the next open of a main database use this client's volume file. */
  expect(client: VfsClient): void;
  /** Makes the next open of a main database use `file`. `companions` apply until the next call. */
  expectPlain(file: PlainFile, companions?: SidecarFiles): void;
  /**
   * Empties the running volume's statement journals if none of its connections is writing. SQLite keeps that of a
   * temporary database at its largest size until the connection closes.
   */
  trimStatementJournals(): void;
  /** The error of the latest failed call on a file other than a volume. `FailureReasons` reports and clears it. */
  plainFailure: TidemarkError | null;
}

// These are the C structs' sizes in 32-bit WebAssembly (sqlite3.h: sqlite3_vfs, sqlite3_io_methods).
const VFS_BYTES = 88;
const IO_METHODS_BYTES = 76;
const FILE_BYTES = 4;
const MAX_PATH_BYTES = 512;

/** Maps each method to the offset of its function pointer and to its signature. */
type Layout<Names extends string> = Readonly<Record<Names, readonly [number, string]>>;

const IO_LAYOUT = {
  xClose: [4, 'i(p)'],
  xRead: [8, 'i(ppij)'],
  xWrite: [12, 'i(ppij)'],
  xTruncate: [16, 'i(pj)'],
  xSync: [20, 'i(pi)'],
  xFileSize: [24, 'i(pp)'],
  xLock: [28, 'i(pi)'],
  xUnlock: [32, 'i(pi)'],
  xCheckReservedLock: [36, 'i(pp)'],
  xFileControl: [40, 'i(pip)'],
  xSectorSize: [44, 'i(p)'],
  xDeviceCharacteristics: [48, 'i(p)'],
} as const satisfies Layout<string>;

const VFS_LAYOUT = {
  xOpen: [24, 'i(pppip)'],
  xDelete: [28, 'i(ppi)'],
  xAccess: [32, 'i(ppip)'],
  xFullPathname: [36, 'i(ppip)'],
  xGetLastError: [68, 'i(pip)'],
} as const satisfies Layout<string>;

/** The offsets of xRandomness, xSleep, xCurrentTime and xCurrentTimeInt64, copied from the default VFS. */
const SYSTEM_METHODS_AT = [56, 60, 64, 72] as const;

type Method = (...args: never[]) => number;

function structOf<Names extends string>(
  lib: SqliteLibrary,
  bytes: number,
  layout: Layout<Names>,
  methods: Readonly<Record<Names, Method>>,
): Pointer {
  const at = lib.allocate(bytes);
  lib.heap.fill(0, at, at + bytes);
  for (const name of Object.keys(layout) as Names[]) {
    const [offset, signature] = layout[name];
    lib.view.setUint32(at + offset, lib.callback(signature, methods[name]), true);
  }
  return at;
}

export function installVfs(
  lib: SqliteLibrary,
  onBug: (error: unknown) => void,
  openTemp: () => TempFile = () => new MemoryFile(undefined, lib),
  runningVolume: () => object = () => lib,
): Vfs {
  const volumes = new Map<Pointer, VfsClient>();
  const plain = new Map<Pointer, PlainFile>();
  const temporary = new Map<Pointer, TempFile>();
  const byVolume = new WeakMap<object, OwnFiles>();
  let expected: VfsClient | null = null;
  let expectedPlain: PlainFile | null = null;
  let beside = ALONE;

  const own = (): OwnFiles => {
    const volume = runningVolume();
    if (!byVolume.has(volume)) byVolume.set(volume, { databases: new Set(), statementJournals: new Map() });
    return byVolume.get(volume) as OwnFiles;
  };
  const plainFile = (file: Pointer): PlainFile => plain.get(file) as PlainFile;
  const isCompanion = (name: Pointer, kind: keyof SidecarFiles): boolean =>
    beside[kind] !== null && lib.string(name)?.endsWith(`-${kind}`) === true;

  /** Runs one file call and converts any exception into a result code, by default `code`. */
  const guarded = (file: Pointer, code: number, run: () => number): number => {
    try {
      return run();
    } catch (error) {
      return codeOf(error, file, code);
    }
  };
  const codeOf = (error: unknown, file: Pointer, code: number): number => {
    if (!isTidemarkError(error)) {
      onBug(error);
      return code;
    }
    volumes.get(file)?.noteFailure(error);
    if (plain.has(file)) vfs.plainFailure = error;
    if (error.code === 'INTERRUPTED') return INTERRUPT;
    if (error.code === 'OVERLOADED' && plain.has(file)) return NOMEM;
    return error.code === 'TOO_LARGE' ? FULL : code;
  };

  const pragma = (client: VfsClient, argv: Pointer): number => {
    const name = lib.string(lib.pointer(argv + 4)) ?? '';
    const response = client.pragma(name.toLowerCase(), lib.string(lib.pointer(argv + 8)));
    if (response === null) return NOTFOUND;
    const text = response.kind === 'value' ? response.value : response.message;
    if (text !== null) lib.view.setUint32(argv, lib.ownedString(String(text)), true);
    return response.kind === 'value' ? OK : 1;
  };

  const io = {
    xClose: (file: Pointer): number => {
      volumes.delete(file);
      temporary.get(file)?.close();
      temporary.delete(file);
      own().databases.delete(file);
      own().statementJournals.delete(file);
      plain.delete(file);
      return OK;
    },
    // A scan calls this for every page, so it creates no closure.
    xRead: (file: Pointer, into: Pointer, length: number, offset: bigint): number => {
      try {
        const client = volumes.get(file);
        client?.beforeTransfer();
        // The view stays valid: nothing from here on calls into SQLite, so the heap cannot grow.
        const target = lib.bytes(into, length);
        const complete = (client?.file ?? plainFile(file)).read(target, Number(offset));
        return complete ? OK : IOERR_SHORT_READ;
      } catch (error) {
        return codeOf(error, file, IOERR_READ);
      }
    },
    xWrite: (file: Pointer, from: Pointer, length: number, offset: bigint): number =>
      guarded(file, IOERR_WRITE, () => {
        const client = volumes.get(file);
        client?.beforeTransfer();
        client?.file.padTo(Number(offset));
        const bytes = lib.bytes(from, length);
        (client?.file ?? plainFile(file)).write(bytes, Number(offset));
        return OK;
      }),
    xTruncate: (file: Pointer, size: bigint): number =>
      guarded(file, IOERR_WRITE, () => {
        (volumes.get(file)?.file ?? plainFile(file)).truncate(Number(size));
        return OK;
      }),
    // There is nothing to sync, because durability comes from the MTR's write quorum.
    xSync: (): number => OK,
    xFileSize: (file: Pointer, out: Pointer): number =>
      guarded(file, IOERR_READ, () => {
        const client = volumes.get(file);
        const size =
          client === undefined ? plainFile(file).sizeBytes : client.file.sizePages() * PAGE_SIZE_BYTES;
        lib.view.setBigInt64(out, BigInt(size), true);
        return OK;
      }),
    xLock: (file: Pointer, level: number): number =>
      guarded(file, IOERR_READ, () => {
        const result = volumes.get(file)?.file.lockTo(level) ?? 'ok';
        if (result === 'ok') return OK;
        return result === 'busy' ? BUSY : BUSY_SNAPSHOT;
      }),
    xUnlock: (file: Pointer, level: number): number =>
      guarded(file, IOERR_READ, () => {
        volumes.get(file)?.file.unlockTo(level);
        return OK;
      }),
    xCheckReservedLock: (_file: Pointer, out: Pointer): number => {
      lib.view.setInt32(out, 0, true);
      return OK;
    },
    xFileControl: (file: Pointer, op: number, arg: Pointer): number =>
      guarded(file, IOERR_WRITE, () => {
        const client = volumes.get(file);
        if (client === undefined) return NOTFOUND;
        if (op === FCNTL_PRAGMA) return pragma(client, arg);
        if (op === FCNTL_COMMIT_PHASETWO) client.file.commit();
        return op === FCNTL_COMMIT_PHASETWO ? OK : NOTFOUND;
      }),
    xSectorSize: (): number => PAGE_SIZE_BYTES,
    xDeviceCharacteristics: (): number => IOCAP_POWERSAFE_OVERWRITE,
  };

  const vfsMethods = {
    xOpen: (_vfs: Pointer, _name: Pointer, file: Pointer, flags: number, outFlags: Pointer): number => {
      if ((flags & OPEN_MAIN_DB) !== 0) {
        if (expected !== null) volumes.set(file, expected);
        else if (expectedPlain !== null) plain.set(file, expectedPlain);
        else return CANTOPEN;
        own().databases.add(file);
        expected = null;
        expectedPlain = null;
      } else {
        const found =
          (flags & OPEN_WAL) !== 0 ? beside.wal : (flags & OPEN_MAIN_JOURNAL) !== 0 ? beside.journal : null;
        if (found === null) temporary.set(file, openTemp());
        if ((flags & OPEN_SUBJOURNAL) !== 0)
          own().statementJournals.set(file, temporary.get(file) as TempFile);
        plain.set(file, found ?? (temporary.get(file) as TempFile));
      }
      if (outFlags !== 0) lib.view.setInt32(outFlags, flags, true);
      lib.view.setUint32(file, ioTable, true);
      return OK;
    },
    xDelete: (_vfs: Pointer, name: Pointer): number => {
      if (isCompanion(name, 'journal')) beside = { ...beside, journal: null };
      if (isCompanion(name, 'wal')) beside = { ...beside, wal: null };
      return OK;
    },
    xAccess: (_vfs: Pointer, name: Pointer, _flags: number, out: Pointer): number => {
      // A volume's journal is never reported: SQLite would play it back onto whatever state it reads next.
      const exists = isCompanion(name, 'journal') || isCompanion(name, 'wal');
      lib.view.setInt32(out, exists ? 1 : 0, true);
      return OK;
    },
    xFullPathname: (_vfs: Pointer, name: Pointer, length: number, out: Pointer): number => {
      const { heap } = lib;
      const end = heap.indexOf(0, name);
      if (end - name + 1 > length) return CANTOPEN;
      heap.copyWithin(out, name, end + 1);
      return OK;
    },
    xGetLastError: (): number => OK,
  };
  const ioTable = structOf(lib, IO_METHODS_BYTES, IO_LAYOUT, io);
  lib.view.setInt32(ioTable, 1, true); // iVersion: no shared memory, no mapping
  const table = structOf(lib, VFS_BYTES, VFS_LAYOUT, vfsMethods);
  const system = lib.c.sqlite3_vfs_find(0);
  const { view } = lib;
  view.setInt32(table, 2, true); // iVersion
  view.setInt32(table + 4, FILE_BYTES, true); // szOsFile
  view.setInt32(table + 8, MAX_PATH_BYTES, true); // mxPathname
  view.setUint32(table + 16, lib.ownedString(VFS_NAME), true); // zName
  for (const at of SYSTEM_METHODS_AT) view.setUint32(table + at, lib.pointer(system + at), true);
  const rc = lib.c.sqlite3_vfs_register(table, 0);
  if (rc !== OK)
    throw new TidemarkError('INTERNAL', `SQLite could not register the VFS: ${lib.codeName(rc)}`);

  const vfs: Vfs = {
    plainFailure: null,
    trimStatementJournals: () => {
      const { databases, statementJournals } = own();
      if (statementJournals.size === 0) return;
      const used = [...statementJournals.values()].filter(({ sizeBytes }) => sizeBytes > 0);
      if (used.length === 0) return;
      for (const file of databases) if (volumes.get(file)?.hasWriteTransaction === true) return;
      for (const journal of used) journal.truncate(0);
    },
    expect: (client) => {
      expected = client;
    },
    expectPlain: (file, companions = ALONE) => {
      expectedPlain = file;
      beside = companions;
    },
  };
  return vfs;
}
