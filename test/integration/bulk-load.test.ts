/**
 * Imports database files as new volumes, with real processes: with two or three storage nodes down, and with
 * the importer interrupted or killed. A volume that appears is complete on every node, and works like any
 * other.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { writeTable } from '../../bench/imported-table.ts';
import type { SegmentStatus } from '../../src/messages/status.ts';
import { MAIN, RealCluster, STORAGE_NODES, type StorageNodeName } from '../support/processes/real-cluster.ts';
import { storageStatus } from '../support/processes/storage-status.ts';
import { eventually } from '../support/until.ts';
import { putStamp } from '../../compute-node/engine/database-file/sqlite-stamp.ts';
import { NEWEST_SQLITE } from '../../compute-node/engine/wasm/sqlite-builds.ts';
import { asExported } from '../support/sqlite/as-exported.ts';

/** With this size the file spans several protection groups, and the last is nearly empty. */
const PG_PAGES = 1_500;
const LEAVES = 3_200;
const AWAY: readonly StorageNodeName[] = ['az1-b', 'az3-a'];
const run = promisify(execFile);
let real: RealCluster;
let file: string;
let rows: number;

beforeAll(async () => {
  real = await RealCluster.start({ pgPages: PG_PAGES });
  file = join(real.directory, 'file.sqlite');
  ({ rows } = writeTable(file, 't', LEAVES * 4_096));
});
afterAll(async () => {
  await real.destroy();
});

const tidemark = (...args: readonly string[]) =>
  run(process.execPath, [MAIN, ...args, '--url', real.url()]).catch((error: { readonly stderr: string }) => {
    throw new Error(error.stderr);
  });

async function segmentsOf(node: StorageNodeName): Promise<readonly SegmentStatus[]> {
  return (await storageStatus(node, real.addressOf(node))).segments;
}

/** Returns volume ids by name. */
async function volumes(): Promise<ReadonlyMap<string, string>> {
  const response = await fetch(`${real.url()}/-/volumes`);
  if (!response.ok) throw new Error(await response.text());
  const { volumes: listed } = (await response.json()) as { volumes: { name: string; volume: string }[] };
  return new Map(listed.map(({ name, volume }) => [name, volume]));
}

/** Waits until every node reports no segments of volumes other than `known`. */
async function expectNothingLeft(known: ReadonlySet<string>): Promise<void> {
  const left = async (): Promise<readonly string[]> => {
    const all = await Promise.all(STORAGE_NODES.map(segmentsOf));
    return all.flat().flatMap(({ volume }) => (known.has(volume) ? [] : [volume]));
  };
  await expect.poll(left, { interval: 200 }).toEqual([]);
}

async function knownVolumes(): Promise<ReadonlySet<string>> {
  return new Set((await segmentsOf('az1-a')).map(({ volume }) => volume));
}

/** Starts an import, and stops it once storage nodes have pages of the new volume. */
async function importing(name: string, known: ReadonlySet<string>): Promise<ChildProcess> {
  const child = spawn(process.execPath, [MAIN, 'import', file, name, '--url', real.url()], {
    stdio: 'ignore',
  });
  const begun = async (): Promise<boolean> =>
    (await segmentsOf('az1-a')).some(({ volume }) => !known.has(volume));
  await expect.poll(begun, { interval: 5 }).toBe(true);
  return child;
}

describe('a database file that becomes a new volume', () => {
  it('is created with two storage nodes down, which copy it when they return', async () => {
    for (const node of AWAY) await real.signal(node, 'SIGKILL');
    const { stdout } = await tidemark('import', file, 'shop');
    expect(stdout).toMatch(/^\d+\.\d MiB into volume shop in .* \(\d+ pages, LSN 1\)\n$/);
    const db = createClient({ url: `${real.url()}/shop/` });
    const count = async (): Promise<unknown> => (await db.execute('SELECT count(*) AS n FROM t')).rows[0]?.n;
    expect(await count()).toBe(rows);
    await db.execute("INSERT INTO t(v) VALUES ('one more')");
    for (const node of AWAY) await real.startStorage(node);
    const volume = (await volumes()).get('shop');
    const whole = async (node: StorageNodeName): Promise<string> => {
      const own = (await segmentsOf(node)).filter((segment) => segment.volume === volume);
      return `${own.length} segments, ${own.filter(({ hydrated }) => hydrated).length} whole`;
    };
    for (const node of AWAY)
      await expect.poll(() => whole(node), { interval: 200 }).toBe('3 segments, 3 whole');
    // Those two are now among the only four nodes left.
    for (const node of ['az1-a', 'az2-b'] as const) await real.signal(node, 'SIGKILL');
    await db.execute('DELETE FROM t WHERE id <= 100');
    for (const node of ['az1-a', 'az2-b'] as const) await real.startStorage(node);
    db.close();
  });

  it('can be cloned as imported, read in the past, backtracked, compared and exported', async () => {
    await tidemark('clone', 'shop@lsn:1', 'copy');
    const copy = createClient({ url: `${real.url()}/copy/` });
    expect((await copy.execute('SELECT count(*) AS n FROM t')).rows[0]?.n).toBe(rows);
    copy.close();
    const { stdout } = await tidemark('diff', 'shop@lsn:1', 'shop', '--json');
    expect(stdout).toContain('"t"');
    await tidemark('backtrack', 'shop', '--to', 'lsn:1');
    const exported = join(real.directory, 'exported.sqlite');
    await tidemark('export', 'shop', exported);
    const imported = readFileSync(file);
    putStamp(imported, NEWEST_SQLITE);
    expect(Buffer.compare(readFileSync(exported), await asExported(imported))).toBe(0);
  });

  it('leaves nothing behind when the importing command is interrupted', async () => {
    const known = await knownVolumes();
    const child = await importing('interrupted', known);
    child.kill('SIGINT');
    await once(child, 'exit');
    await expectNothingLeft(known);
    expect([...(await volumes()).keys()]).not.toContain('interrupted');
  });

  it('does not appear when its compute node is killed, and its name is free', async () => {
    const known = await knownVolumes();
    const child = await importing('again', known);
    const exited = once(child, 'exit');
    await real.signal('compute-1', 'SIGKILL');
    expect((await exited)[0]).not.toBe(0);
    await real.startCompute();
    expect([...(await volumes()).keys()]).not.toContain('again');
    const { stdout } = await tidemark('import', file, 'again');
    expect(stdout).toContain('into volume again');
  });

  it('is refused with three storage nodes down', async () => {
    const three = ['az1-a', 'az1-b', 'az2-a'] as const;
    for (const node of three) await real.signal(node, 'SIGKILL');
    await expect(tidemark('import', file, 'never')).rejects.toThrow(/storage node/);
    for (const node of three) await real.startStorage(node);
    // The compute node lists nothing until it has reconnected, which it tries once a second.
    expect([...(await eventually(volumes)).keys()]).not.toContain('never');
  });
});
