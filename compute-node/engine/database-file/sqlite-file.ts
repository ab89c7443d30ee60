/**
 * Inspects a file before an import: whether it is a SQLite database, whether it is complete, and whether its
 * pages can be used without conversion. Errors say what the user can do.
 */
import { open } from 'node:fs/promises';
import { readScratch, type ScratchKey } from '../../../src/adapters/encryption/scratch-file.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { CHANGE_COUNTER_AT, HEADER_BYTES, SQLITE_MAGIC, u16, u32, VALID_FOR_AT } from './sqlite-header.ts';

export interface SqliteFileShape {
  /** The file's size. SQLite treats a file of size 0 as an empty database. */
  readonly sizeBytes: number;
  /** True if the pages can be imported without conversion. */
  readonly isOurFormat: boolean;
  /** True if the newest commits may be in a write-ahead log beside the file. */
  readonly isInWalMode: boolean;
}

const AT = {
  pageSize: 16,
  readVersion: 19,
  reserved: 20,
  pages: 28,
  freelistPages: 36,
  encoding: 56,
};
const UTF8 = 1;
const WAL_VERSION = 2;

/**
 * Inspects the file's header. `name` is used in errors, and `scratch` is the key of a scratch file. Throws
 * NOT_A_DATABASE, CORRUPT or IO_ERROR.
 */
export async function inspectSqliteFile(
  path: string,
  name: string,
  scratch: ScratchKey | null = null,
): Promise<SqliteFileShape> {
  const head = new Uint8Array(HEADER_BYTES);
  let sizeBytes: number;
  try {
    await using file = await open(path, 'r');
    const stats = await file.stat();
    if (!stats.isFile()) throw notADatabase(name, 'it is not a regular file');
    sizeBytes = scratch?.sizeBytes ?? stats.size;
    if (scratch === null) await file.read(head, 0, HEADER_BYTES, 0);
    else head.set(await readScratch(file, scratch.key, 0, HEADER_BYTES));
  } catch (error) {
    throw error instanceof TidemarkError
      ? error
      : new TidemarkError('IO_ERROR', `cannot read ${name}: ${(error as Error).message}`, {
          cause: error,
          nextStep: 'Check the path and its permissions.',
        });
  }
  return sizeBytes === 0
    ? { sizeBytes, isOurFormat: true, isInWalMode: false }
    : shapeOf(name, head, sizeBytes);
}

function shapeOf(name: string, header: Uint8Array, sizeBytes: number): SqliteFileShape {
  if (Buffer.from(header.buffer, 0, 16).toString('latin1') !== SQLITE_MAGIC) {
    throw notADatabase(name, whatElse(header));
  }
  if (sizeBytes < HEADER_BYTES) throw corrupt(name, `it ends inside its header, after ${sizeBytes} bytes`);
  const rawSize = u16(header, AT.pageSize);
  const pageSizeBytes = rawSize === 1 ? 65_536 : rawSize;
  if (pageSizeBytes < 512 || (pageSizeBytes & (pageSizeBytes - 1)) !== 0) {
    throw corrupt(name, `its header specifies a page size of ${pageSizeBytes} bytes`);
  }
  const onDisk = Math.floor(sizeBytes / pageSizeBytes);
  const inHeader = u32(header, AT.pages);
  // Old SQLite versions did not maintain the page count. The change counter shows whether it is valid.
  const isKept = inHeader > 0 && u32(header, CHANGE_COUNTER_AT) === u32(header, VALID_FOR_AT);
  if (isKept && inHeader > onDisk) {
    throw corrupt(
      name,
      `it is truncated: it has ${onDisk} of the ${inHeader} pages that its header specifies`,
    );
  }
  if (!isKept && sizeBytes % pageSizeBytes !== 0) {
    throw corrupt(
      name,
      `its size of ${sizeBytes} bytes is not a whole number of ${pageSizeBytes}-byte pages; it may be truncated`,
    );
  }
  const pages = isKept ? inHeader : onDisk;
  if (u32(header, AT.freelistPages) >= pages) throw corrupt(name, 'its freelist is longer than the file');
  const isOurFormat =
    pageSizeBytes === PAGE_SIZE_BYTES && header[AT.reserved] === 0 && u32(header, AT.encoding) <= UTF8;
  return { sizeBytes, isOurFormat, isInWalMode: header[AT.readVersion] === WAL_VERSION };
}

/** Guesses from its first bytes what a file that is not a database contains. */
function whatElse(head: Uint8Array): string {
  const begins = (...bytes: readonly number[]): boolean => bytes.every((byte, i) => head[i] === byte);
  if (
    begins(0x1f, 0x8b) ||
    begins(0x50, 0x4b) ||
    begins(0x28, 0xb5, 0x2f, 0xfd) ||
    begins(0x42, 0x5a, 0x68)
  ) {
    return 'it is compressed; decompress it first';
  }
  const end = head.indexOf(0);
  const text = Buffer.from(end < 0 ? head : head.subarray(0, end)).toString('latin1');
  if (/^[\t\r\n\x20-\x7e]{16,}/.test(text)) return 'it is a text file';
  return 'it has no SQLite header. If it is encrypted, decrypt it first (SQLCipher: sqlcipher_export)';
}

function notADatabase(name: string, why: string): TidemarkError {
  return new TidemarkError('NOT_A_DATABASE', `${name} is not a SQLite database: ${why}`, {
    nextStep:
      'Provide a SQLite database file. For other formats use `tidemark sql`: .read for SQL text, .import for CSV and JSON.',
  });
}

function corrupt(name: string, why: string): TidemarkError {
  return new TidemarkError('CORRUPT', `${name} is damaged: ${why}`, {
    nextStep: "Check it with sqlite3's integrity_check; .recover may salvage the remaining data.",
  });
}
