/**
 * Encodes a volume's pages as the frames of libSQL's replication protocol. Every frame of an update has the
 * position of its state as its number. The last frame has the size of the database, which commits the update.
 */
import { createHash } from 'node:crypto';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { CurrentState, PageUpdate } from '../api.ts';
import { HEADER_BYTES, SCHEMA_COOKIE_AT, SQLITE_MAGIC } from '../../../engine/database-file/sqlite-header.ts';
import { join, MessageWriter } from '../../../server/hrana/protobuf/writer.ts';
import { prefix } from './grpc-web.ts';

/** Number (8 bytes), checksum (8, unused), page number (4) and database size (4), all little-endian. */
const FRAME_HEADER_BYTES = 24;
const FRAME_BYTES = FRAME_HEADER_BYTES + PAGE_SIZE_BYTES;
/** The offset of the two bytes in page 1 that select the journal mode. */
const FILE_FORMAT_AT = 18;
const WAL_MODE = 2;

const fieldHead = (length: number): Uint8Array => join(new MessageWriter(8).head(1, length).take());
const DATA_HEAD = fieldHead(FRAME_BYTES);
const FRAME_MESSAGE_BYTES = DATA_HEAD.length + FRAME_BYTES;

/** The bytes before each frame: as a field of one message, or as a message of a stream. */
export const FRAME_HEADS = {
  batch: Buffer.concat([fieldHead(FRAME_MESSAGE_BYTES), DATA_HEAD]),
  stream: Buffer.concat([prefix(FRAME_MESSAGE_BYTES), DATA_HEAD]),
} as const;

export function framesLength(head: Buffer, count: number): number {
  return count * (head.length + FRAME_BYTES);
}

/** Yields the frames of an update in chunks, each frame after `head`. */
export async function* encodeFrames(
  state: CurrentState,
  update: PageUpdate,
  head: Buffer,
): AsyncGenerator<Buffer> {
  let framesLeft = update.pageCount;
  for await (const pages of update.read()) {
    const chunk = Buffer.alloc(framesLength(head, pages.length));
    let at = 0;
    for (const { page, data } of pages) {
      framesLeft -= 1;
      at += head.copy(chunk, at);
      chunk.writeBigUInt64LE(BigInt(state.position), at);
      chunk.writeUInt32LE(page, at + 16);
      chunk.writeUInt32LE(framesLeft === 0 ? update.databasePages : 0, at + 20);
      chunk.set(page === 1 ? firstPage(state, data) : data, at + FRAME_HEADER_BYTES);
      at += FRAME_BYTES;
    }
    yield chunk;
  }
}

/** Returns the UUID that identifies the volume to a replica. A replica starts again when it changes. */
export function logIdOf(volume: VolumeId): string {
  const hex = createHash('sha256').update(`embedded replica ${volume}`).digest('hex');
  return hex.replace(/^(.{8})(.{4}).(.{3}).(.{3})(.{12}).*$/, '$1-$2-8$3-8$4-$5');
}

/**
 * Returns page 1 as a replica needs it. SQLite rereads its schema only when the schema cookie changes, but
 * after a backtrack or in a recreated volume the same cookie can stand for another schema.
 */
function firstPage({ volume, openedAtMicros }: CurrentState, data: Uint8Array): Buffer {
  const page = data.length === 0 ? emptyDatabase() : Buffer.from(data);
  page.fill(WAL_MODE, FILE_FORMAT_AT, FILE_FORMAT_AT + 2);
  const cookie = createHash('sha256').update(
    `${volume} ${openedAtMicros} ${page.readUInt32BE(SCHEMA_COOKIE_AT)}`,
  );
  cookie.digest().copy(page, SCHEMA_COOKIE_AT, 0, 4);
  return page;
}

/** Returns the only page of a database without tables (sqlite.org/fileformat2.html, sections 1.3 and 1.6). */
function emptyDatabase(): Buffer {
  const page = Buffer.alloc(PAGE_SIZE_BYTES);
  page.write(SQLITE_MAGIC, 'latin1');
  page.writeUInt16BE(PAGE_SIZE_BYTES, 16);
  page.set([64, 32, 32], 21); // the fixed payload fractions
  page.writeUInt32BE(1, 28); // the number of pages
  page.writeUInt32BE(4, 44); // the schema format
  page.writeUInt32BE(1, 56); // UTF-8
  page[HEADER_BYTES] = 0x0d; // a leaf of a table
  page.writeUInt16BE(PAGE_SIZE_BYTES, HEADER_BYTES + 5); // the start of its cells
  return page;
}
