/**
 * A *part* is an immutable piece of a large hard state, stored twice, as `guard-a.ID` and `guard-b.ID`. It has the
 * layout of a hard-state file, but each record is a *block* of changes, encoded like a journal entry's payload. Blocks
 * are checksummed and encrypted whole, so a start pays for that per 4 KiB and not per key.
 *
 * The hard-state files name their parts in the record PARTS_KEY. A later change of a key replaces an earlier one.
 */
import type { Encryptor } from '../../src/adapters/encryption/vault.ts';
import type { Crc32 } from '../../src/base/crc32.ts';
import { FieldReader } from '../../src/base/field-reader.ts';
import { packStrict, unpackStrict } from '../../src/base/strict-msgpack.ts';
import { decodeHardState, encodeHardState } from './hard-state.ts';
import { HARD_STATE_COPIES, type JournalDisk, type PartFile } from './journal-disk.ts';
import { decryptHardState, encryptHardState } from './journal-encryption.ts';

export interface JournalFiles {
  readonly disk: JournalDisk;
  readonly crc32: Crc32;
  readonly encryptor: Encryptor | null;
}

export interface PartReference {
  readonly id: number;
  readonly blockCount: number;
  /** The CRC-32 of all blocks. An interrupted checkpoint may have left an intact file with the same id. */
  readonly checksum: number;
}

export interface PartList {
  /** The parts, oldest first. */
  readonly parts: readonly PartReference[];
  /** The keys that have a value in the parts and were deleted since. */
  readonly deletedKeys: readonly string[];
}

export function encodePartList({ parts, deletedKeys }: PartList): Uint8Array {
  return packStrict([parts.map(({ id, blockCount, checksum }) => [id, blockCount, checksum]), deletedKeys]);
}

export function decodePartList(bytes: Uint8Array): PartList {
  const fields = new FieldReader('list of hard state parts', unpackStrict(bytes));
  const parts = fields.list('part', (element, what) => {
    const part = new FieldReader(what, element);
    return { id: part.int('id', 1), blockCount: part.int('blocks', 0), checksum: part.int('checksum', 0) };
  });
  const deletedKeys = fields.list('deleted key', String);
  fields.end();
  return { parts, deletedKeys };
}

export function partFiles(id: number): readonly PartFile[] {
  return HARD_STATE_COPIES.map((copy): PartFile => `${copy}.${id}`);
}

export function encodePart(
  id: number,
  blocks: readonly Uint8Array[],
  { crc32, encryptor }: Omit<JournalFiles, 'disk'>,
): Uint8Array {
  const values = encryptHardState(new Map(blocks.map((block, at) => [`${id}/${at}`, block])), encryptor);
  return encodeHardState({ generation: 0, through: 0, storeFlushed: 0, values }, crc32);
}

/** Resolves when both copies are durable. */
export async function writePart(
  files: JournalFiles,
  id: number,
  blocks: readonly Uint8Array[],
): Promise<PartReference> {
  const bytes = encodePart(id, blocks, files);
  for (const name of partFiles(id)) await files.disk.replaceHardState(name, bytes);
  return { id, blockCount: blocks.length, checksum: checksumOf(blocks, files.crc32) };
}

interface FoundPart {
  readonly blocks: readonly Uint8Array[];
  /** False if a block is damaged in both copies. */
  readonly isComplete: boolean;
  readonly damagedFiles: readonly PartFile[];
}

/** Reads each block from a copy that has it intact. */
export async function readPart(files: JournalFiles, part: PartReference): Promise<FoundPart> {
  const names = partFiles(part.id);
  const copies = await Promise.all(names.map((name) => readCopy(files, name, part)));
  const isRight = (blocks: Blocks): boolean =>
    !blocks.includes(undefined) && checksumOf(blocks, files.crc32) === part.checksum;
  const intact = copies.filter(isRight);
  const [first = [], second = []] = copies;
  const blocks = intact[0] ?? first.map((block, at) => block ?? second[at]);
  return {
    blocks: blocks.filter((block) => block !== undefined),
    isComplete: intact.length > 0 || isRight(blocks),
    damagedFiles: names.filter((_, at) => !intact.includes(copies[at] as Blocks)),
  };
}

/** A damaged block is undefined. */
type Blocks = readonly (Uint8Array | undefined)[];

async function readCopy(
  { disk, crc32, encryptor }: JournalFiles,
  name: PartFile,
  { id, blockCount }: PartReference,
): Promise<Blocks> {
  const bytes = await disk.readHardState(name).catch(() => null);
  const file = bytes === null ? null : decryptHardState(decodeHardState(bytes, crc32), encryptor);
  return Array.from({ length: blockCount }, (_, at) => file?.values.get(`${id}/${at}`));
}

function checksumOf(blocks: Blocks, crc32: Crc32): number {
  return blocks.reduce((seed, block) => (block === undefined ? seed : crc32(block, seed)), 0);
}
