/**
 * The data directory of one storage node:
 *
 *     tidemark.json, tidemark.copy.json   whose directory this is: {"format": 1, "nodeId": "az1-a", "crc32": …}
 *     encryption.json, encryption.copy.json   of an encrypted one: its key (directory-keys.ts)
 *     journal/ring    preallocated ring of journal entries (journal-entry.ts)
 *     journal/guard-a, journal/guard-b   the guard (journal-guard.ts)
 *     store/          LevelDB (level-store.ts); while it is mended, store.new and store.damaged too (leveldb-files/store-mending.ts)
 *     store.doubts    keys of the store that may have lost their newest value (leveldb-files/store-doubts.ts)
 *     log-store/, log-store.doubts   the same for the log, from format 3 on (driver/divided-store.ts)
 *     lock/           keeps a second process out (store-lock.ts)
 *
 * `format` is the level that the node acts at (src/level/levels.ts): a build that knows less refuses the
 * directory. An encrypted one says 1000 more, so that builds that know nothing of encryption refuse it.
 * The cluster it belongs to is in the guard: the core decides about that.
 */
import { readFile, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { nodeCrc32 } from '../../src/adapters/crc32.ts';
import type { MasterKeys } from '../../src/adapters/encryption/master-keys.ts';
import { Vault } from '../../src/adapters/encryption/vault.ts';
import { fileError } from '../../src/adapters/file-trouble.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { FIRST_LEVEL, HIGHEST_LEVEL } from '../../src/level/levels.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import { KEY_FILES, openVault, writeKey } from './directory-keys.ts';
import { makeDirectory, replaceFile } from '../../src/adapters/durable-files.ts';

/** Older builds look at the first, and at the other when the first is damaged. */
const IDENTITY_FILES = ['tidemark.json', 'tidemark.copy.json'] as const;

/** Added to the format of an encrypted directory. */
const ENCRYPTED = 1_000;

interface Identity {
  /** As the files say it. */
  readonly format: number;
  readonly nodeId: string;
}

export interface DataDirectory {
  readonly path: string;
  readonly nodeId: NodeId;
  /** The level, as it was when the directory was opened. */
  readonly format: number;
  /** What encrypts all that is stored in it; null: it is not encrypted. */
  readonly vault: Vault | null;
  readonly journalPath: string;
  readonly storePath: string;
  readonly logStorePath: string;
  readonly lockPath: string;
}

export interface DirectoryOptions {
  /** The highest format known; default: this build's. */
  readonly highest?: number;
  /** With them a new directory is encrypted; one that is there stays what it is. */
  readonly keys?: MasterKeys | null;
}

/**
 * Makes it or checks it. Rejects WRONG_FORMAT (above `highest`), WRONG_CLUSTER (another node's), NOT_EMPTY
 * (somebody else's files), WRONG_KEY or IO_ERROR. Nothing is written to a directory that is refused.
 */
export async function openDataDirectory(
  path: string,
  nodeId: NodeId,
  { highest = HIGHEST_LEVEL, keys = null }: DirectoryOptions = {},
): Promise<DataDirectory> {
  let format: number = FIRST_LEVEL;
  let vault: Vault | null;
  try {
    await makeDirectory(path);
    const copies = await readIdentity(path);
    if (copies === null) {
      vault = await claim(path, nodeId, keys);
    } else {
      const { identity } = copies;
      format = identity.format % ENCRYPTED;
      checkIdentity(path, { ...identity, format }, { nodeId, highest });
      vault = identity.format > ENCRYPTED ? await openVault(path, keys) : null;
      await mendIdentity(path, copies);
    }
  } catch (cause) {
    if (cause instanceof TidemarkError) throw cause;
    throw fileError('cannot use the data directory', path, cause);
  }
  return {
    path,
    nodeId,
    format,
    vault,
    journalPath: join(path, 'journal'),
    storePath: join(path, 'store'),
    logStorePath: join(path, 'log-store'),
    lockPath: join(path, 'lock'),
  };
}

/**
 * To be called, and waited for, before the first byte goes into the directory that a build of a lower format
 * could not read. When it resolves, both copies say `format`, synced, and such builds refuse the directory:
 * what they do not know they would take for damage, and mend it away.
 *
 * Cut short, by a loss of power or a failing disk, it leaves one copy raised, both or none. Nothing of the
 * new format is there then, so nothing is lost whichever build comes next: an older one refuses the directory
 * or opens it as it was, this one ends what was begun before it does anything else.
 */
export async function raiseFormat(
  { path, nodeId, vault }: Pick<DataDirectory, 'path' | 'nodeId' | 'vault'>,
  level: number,
): Promise<void> {
  const format = vault === null ? level : ENCRYPTED + level;
  for (const name of IDENTITY_FILES) {
    await replaceFile(join(path, name), encodeIdentity({ format, nodeId }));
  }
}

interface IdentityCopies {
  readonly identity: Identity;
  /** Damaged, missing, or of a lower format, where raising it was cut short. */
  readonly toMend: readonly string[];
}

/** Two copies, each with its checksum; the higher format counts. null: there is none. */
async function readIdentity(path: string): Promise<IdentityCopies | null> {
  const copies = await Promise.all(IDENTITY_FILES.map((name) => readCopy(join(path, name))));
  const [newest] = copies
    .filter((copy) => copy !== null && copy !== 'damaged')
    .sort((a, b) => b.format - a.format);
  if (newest === undefined) {
    if (copies.every((copy) => copy === null)) return null;
    throw new TidemarkError('CORRUPT', `${join(path, IDENTITY_FILES[0])} is damaged, and so is its copy`, {
      nextStep: 'Give this storage node an empty directory: it gets its data from the others.',
    });
  }
  const toMend = IDENTITY_FILES.filter((_, index) => {
    const copy = copies[index] ?? null;
    return copy === null || copy === 'damaged' || copy.format < newest.format;
  });
  return { identity: newest, toMend };
}

async function mendIdentity(path: string, { identity, toMend }: IdentityCopies): Promise<void> {
  for (const name of toMend) await replaceFile(join(path, name), encodeIdentity(identity));
}

async function readCopy(path: string): Promise<Identity | 'damaged' | null> {
  let text: string;
  try {
    text = await readFile(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
  try {
    const { format, nodeId, crc32 } = JSON.parse(text) as Readonly<Record<string, unknown>>;
    if (typeof format !== 'number' || typeof nodeId !== 'string') return 'damaged';
    return crc32 === checksumOf({ format, nodeId }) ? { format, nodeId } : 'damaged';
  } catch {
    return 'damaged';
  }
}

/** The key lasts, and older builds refuse the directory, before anything is encrypted with it. */
async function claim(path: string, nodeId: NodeId, keys: MasterKeys | null): Promise<Vault | null> {
  // A claim that was cut short leaves these, and nothing that they are needed for.
  const own = [...KEY_FILES, ...[...IDENTITY_FILES, ...KEY_FILES].map((name) => `${name}.new`)];
  const foreign = (await readdir(path)).filter((name) => !own.includes(name) && name !== 'lost+found');
  if (foreign.length > 0) {
    throw new TidemarkError('NOT_EMPTY', `${path} is not a storage node's data directory, and not empty`, {
      nextStep: 'Give an empty directory, or the one this storage node had before (--data DIR).',
    });
  }
  const vault = keys === null ? null : Vault.create();
  if (vault !== null && keys !== null) await writeKey(path, vault, keys);
  await raiseFormat({ path, nodeId, vault }, FIRST_LEVEL);
  return vault;
}

function checkIdentity(
  path: string,
  { format, nodeId: owner }: Identity,
  { nodeId, highest }: { readonly nodeId: NodeId; readonly highest: number },
): void {
  if (format > highest) {
    throw new TidemarkError(
      'WRONG_FORMAT',
      `${path} has format ${format}; this build knows formats up to ${highest}`,
      { nextStep: 'Start this storage node with the build that wrote the directory, or a newer one.' },
    );
  }
  if (owner !== nodeId) {
    throw new TidemarkError(
      'WRONG_CLUSTER',
      `${path} holds the data of storage node ${owner}, not of ${nodeId}`,
      { nextStep: `Start this node with its own directory, or start it as ${owner}.` },
    );
  }
}

/**
 * The same for every format: a build must tell a format that it does not know from damage, for which it would
 * say to empty the directory.
 */
function encodeIdentity(identity: Identity): Uint8Array {
  return Buffer.from(`${JSON.stringify({ ...identity, crc32: checksumOf(identity) })}\n`);
}

function checksumOf({ format, nodeId }: Identity): number {
  return nodeCrc32(Buffer.from(`${format} ${nodeId}`));
}
