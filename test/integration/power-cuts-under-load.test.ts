/**
 * Cuts the power of a real journal and real stores during heavy writes, each time the journal has given up ring space.
 * The writes go on: a cut is a copy of the files without the bytes that were never synced.
 */
import { createHash } from 'node:crypto';
import { cpSync, existsSync, linkSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { nodeClock } from '../../src/adapters/clock.ts';
import { nodeCrc32 as crc32 } from '../../src/adapters/crc32.ts';
import { silentLogger } from '../../src/adapters/logger.ts';
import { nodeTimers } from '../../src/adapters/timers.ts';
import { KIB } from '../../src/base/limits.ts';
import { FileJournalDisk } from '../../storage-node/adapters/journal-disk.ts';
import { KIND } from '../../storage-node/core/api/keys.ts';
import { openJournal } from '../../storage-node/driver/assemble.ts';
import { StoreFiles } from '../../storage-node/store-files.ts';
import { quickDirectory } from '../support/storage/power/cuts.ts';

const RING_BYTES = 512 * KIB;
const CUTS = Number(process.env.TIDEMARK_POWER_CUTS ?? 40);
const WRITERS = 8;
/** Each writer overwrites these many keys in turn, so that tables overlap. */
const KEYS = 20;
const VALUE_BYTES = 8 * KIB;

const keyOf = (n: number) => Uint8Array.of(KIND.chunk, n);

function contentOf(n: number, version: number): Buffer {
  const value = createHash('shake128', { outputLength: VALUE_BYTES }).update(`${n} ${version}`).digest();
  value.writeUInt32BE(version);
  return value;
}

async function openNode(home: string, isExpected: boolean) {
  const files = await StoreFiles.open({
    directory: { storePath: join(home, 'store'), logStorePath: join(home, 'log-store') },
    encryptor: null,
    isExpected,
    logger: silentLogger,
    clock: nodeClock,
    readSpace: async () => ({ freeBytes: 1e10, totalBytes: 1e10 }),
    onProgress: () => undefined,
  });
  const journalDisk = await FileJournalDisk.open(join(home, 'journal'), RING_BYTES);
  const onFatal = (error: Error) => expect.fail(error.message);
  const opened = await openJournal({ store: files.store, journalDisk, crc32, timers: nodeTimers, onFatal });
  const close = async () => {
    await opened.journal.close();
    await opened.storeWriter.written();
    await files.close();
  };
  return { ...opened, files, journalDisk, close };
}

/** Links the files, which are only ever appended to, and skips those that are deleted meanwhile. */
function linkFiles(from: string, to: string, pattern: RegExp): void {
  mkdirSync(to, { recursive: true });
  for (const name of existsSync(from) ? readdirSync(from) : []) {
    try {
      if (name.endsWith('.log')) writeFileSync(join(to, name), '');
      else if (pattern.test(name)) linkSync(join(from, name), join(to, name));
    } catch (error) {
      if (!/ENOENT|EEXIST/.test(String(error))) throw error;
    }
  }
}

/**
 * LevelDB syncs its tables and its MANIFEST, but never a write-ahead log. Its thread runs on during the copy, which
 * is therefore repeated until the MANIFEST has stayed the same. The journal syncs every write.
 */
function copySynced(home: string, image: string): void {
  for (const store of ['store', 'log-store']) {
    const [from, to] = [join(home, store), join(image, store)];
    const name = readFileSync(join(from, 'CURRENT'), 'utf8').trim();
    let manifest: Buffer;
    do {
      manifest = readFileSync(join(from, name));
      linkFiles(from, to, /\.ldb$|^CURRENT$/);
    } while (!manifest.equals(readFileSync(join(from, name))));
    writeFileSync(join(to, name), manifest);
  }
  cpSync(join(home, 'journal'), join(image, 'journal'), { recursive: true });
}

it('loses no acknowledged write', async () => {
  const root = await quickDirectory();
  onTestFinished(() => rm(root, { recursive: true, force: true }));
  const home = join(root, 'home');
  const node = await openNode(home, false);
  node.journal.replayed();
  const acknowledged = new Map<number, number>();
  const cuts: { image: string; promised: Map<number, number> }[] = [];
  const replaceHardState = node.journalDisk.replaceHardState.bind(node.journalDisk);
  node.journalDisk.replaceHardState = async (copy, bytes) => {
    await replaceHardState(copy, bytes);
    if (copy !== 'guard-b') return;
    const image = join(root, `cut-${cuts.length}`);
    cuts.push({ image, promised: new Map(acknowledged) });
    copySynced(home, image);
  };

  let writtenBytes = 0;
  const write = async (_: unknown, writer: number) => {
    for (let version = 1; cuts.length < CUTS; version += 1) {
      const n = writer * KEYS + (version % KEYS);
      const entry = { key: keyOf(n), value: contentOf(n, version) };
      node.storeWriter.put([{ type: 'put', ...entry }], () => undefined);
      await new Promise<void>((resolve) => node.journal.append([{ kind: 'home', ...entry }], resolve));
      acknowledged.set(n, version);
      writtenBytes += VALUE_BYTES;
    }
  };
  // Like the collectors, these write past the store writer, so that several batches meet each flush.
  const disturb = async () => {
    const op = { type: 'put', key: keyOf(255), value: new Uint8Array(KIB / 2) } as const;
    while (cuts.length < CUTS) await node.files.store.batch([op], { sync: false });
  };
  await Promise.all([...Array.from({ length: WRITERS }, write), disturb()]);
  await node.close();
  expect(writtenBytes / RING_BYTES, 'turns of the ring').toBeGreaterThan(CUTS / 8);

  for (const { image, promised } of cuts) {
    const { files, recovery, close } = await openNode(image, true);
    const replayed = new Map(recovery.entries.flat().map(({ key, value }) => [key[1], value]));
    const lost: number[] = [];
    for (const [n, version] of promised) {
      const value = Buffer.from(replayed.get(n) ?? (await files.store.get(keyOf(n))) ?? Buffer.alloc(4));
      const found = value.readUInt32BE();
      if (found < version || !value.equals(contentOf(n, found))) lost.push(n);
    }
    await close();
    const findings = [...files.faults.findings, ...recovery.findings];
    expect({ lost, findings }, image).toEqual({ lost: [], findings: [] });
  }
});
