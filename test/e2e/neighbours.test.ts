/**
 * Two storage nodes share a process, and the disk of one is full. That node stops and is retried, while the
 * other node and the cluster keep serving. The test needs root for a small disk, and prints a warning if it
 * cannot mount.
 */
import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { LocalCluster, type LocalClusterEvent } from '../../client/local-cluster/cluster.ts';
import { MIB } from '../../src/base/limits.ts';

const MAIN = resolve(import.meta.dirname, '../../dist/cli/main.js');
const DISK_BYTES = 96 * MIB;
/** The node whose disk fills up. It shares its process with az1-b. */
const SICK = 'az1-a';

const directory = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
const disk = join(directory, 'nodes', SICK);
let cluster: LocalCluster | null = null;
let isMounted = false;
afterEach(async () => {
  await cluster?.stop();
  if (isMounted) execFileSync('umount', [disk]);
  rmSync(directory, { recursive: true, force: true });
});

function mountSmallDisk(): string | null {
  mkdirSync(disk, { recursive: true });
  try {
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${DISK_BYTES}`, 'tmpfs', disk], { stdio: 'pipe' });
    isMounted = true;
    return null;
  } catch (error) {
    return (error as Error).message.trim();
  }
}

async function sql(statement: string): Promise<unknown> {
  const response = await fetch(`${cluster?.url}/v1/execute`, {
    method: 'POST',
    body: JSON.stringify({ stmt: { sql: statement } }),
  });
  return { status: response.status, ...((await response.json()) as object) };
}

it("keeps serving when its neighbour's disk is full, and the neighbour returns when there is free space", async (test) => {
  const missing = mountSmallDisk();
  test.skip(missing !== null, `NO SMALL DISKS ON THIS MACHINE: ${missing}`);
  const events: LocalClusterEvent[] = [];
  cluster = await LocalCluster.start({
    directory,
    host: '127.0.0.1',
    port: 0,
    storageNodes: null,
    commandPath: MAIN,
    env: process.env,
    onEvent: (event) => events.push(event),
  });
  const named = (): string[] =>
    events.flatMap((event) => ('name' in event ? [`${event.kind} ${event.name}`] : []));
  expect(await sql('CREATE TABLE t(a)')).toMatchObject({ status: 200 });

  const filler = join(disk, 'filler');
  expect(() => {
    for (;;) appendFileSync(filler, Buffer.alloc(64 * 1024));
  }).toThrow(/ENOSPC/);
  await expect
    .poll(async () => {
      expect(await sql('INSERT INTO t VALUES (randomblob(2000))')).toMatchObject({ status: 200 });
      return named();
    })
    .toContain(`restart-failed ${SICK}`);
  expect(named()[0]).toBe(`died ${SICK}`);

  rmSync(filler);
  await expect.poll(named).toContain(`restarted ${SICK}`);
  expect(new Set(named().map((event) => event.split(' ')[1]))).toEqual(new Set([SICK]));
  expect(await sql('SELECT count(*) > 0 FROM t')).toMatchObject({ status: 200 });
}, 240_000);
