/**
 * Checks that the steps which the tests assume for LevelDB match its real system calls. This needs strace;
 * the other power-cut tests do not.
 */
import { execFile, spawnSync } from 'node:child_process';
import { mkdtemp, readFile, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { type StoreFiles, levelDbSteps } from '../../../../support/storage/power/leveldb-steps.ts';
import type { DiskStep } from '../../../../support/storage/power/volatile-disk.ts';

const hasStrace = spawnSync('strace', ['-o', '/dev/null', 'true']).status === 0;

/** This script opens, writes, flushes, reopens and compacts the store, and copies it after each step. */
const WORK = `
  import { cpSync } from 'node:fs';
  import { Level } from 'level';
  const [store, copies] = process.argv.slice(1);
  let count = 0;
  const copy = () => cpSync(store, copies + '/' + count++, { recursive: true });
  for (let opening = 0; opening < 3; opening += 1) {
    const db = new Level(store);
    await db.open();
    copy();
    if (opening === 2) await db.compactRange('a', 'z');
    copy();
    await db.put('key', 'value ' + opening);
    copy();
    if (opening === 1) await db.compactRange('x', 'x');
    copy();
    await db.close();
  }`;

/** Formats the steps as text, such as `make CURRENT`. */
function reported(steps: readonly DiskStep[]): readonly string[] {
  return inOrder(
    steps.map((step) => {
      const name = step.path.replace(/^store\/?/, '');
      return step.kind === 'rename'
        ? `rename ${name} ${step.to.replace('store/', '')}`
        : `${step.kind} ${name}`;
    }),
  );
}

function inOrder(steps: readonly string[]): readonly string[] {
  const ordered: string[] = [];
  for (const step of steps) {
    if (step === ordered.at(-1)) continue;
    // Obsolete files are deleted in directory order.
    let at = ordered.length;
    while (
      step.startsWith('remove') &&
      ordered[at - 1]?.startsWith('remove') &&
      (ordered[at - 1] as string) > step
    )
      at -= 1;
    ordered.splice(at, 0, step);
  }
  return ordered;
}

/**
 * Returns the calls in strace's output that change the store. If a thread was interrupted in a call, the
 * first line has all the details.
 */
function stepsIn(calls: string, store: string): readonly string[] {
  const steps: string[] = [];
  for (const line of calls.split('\n')) {
    if (!line.includes(store) || / = -1 /.test(line)) continue;
    const [, call = ''] = /^\d+ +(\w+)\(/.exec(line) ?? [];
    const [name = '', to = ''] = [...line.matchAll(new RegExp(`${store}/?([^">]*)[">]`, 'g'))].map(
      ([, found]) => found,
    );
    if (/^(LOG|LOCK)/.test(name)) continue;
    if (call === 'openat' && line.includes('O_TRUNC')) steps.push(`make ${name}`);
    else if (call === 'write') steps.push(`write ${name}`);
    else if (call === 'fsync' || call === 'fdatasync') steps.push(`sync ${name}`);
    else if (call === 'rename') steps.push(`rename ${name} ${to}`);
    else if (call === 'unlink') steps.push(`remove ${name}`);
  }
  return inOrder(steps);
}

async function filesIn(directory: string): Promise<StoreFiles> {
  const names = (await readdir(directory)).filter((name) => !/^(LOG|LOCK)/.test(name));
  return new Map(
    await Promise.all(names.map(async (name) => [name, await readFile(join(directory, name))] as const)),
  );
}

it.skipIf(!hasStrace)(
  'the steps derived from a store before and after match those that LevelDB takes',
  async () => {
    const root = await mkdtemp(join(tmpdir(), 'tidemark-steps-'));
    try {
      const [store, copies, calls] = [join(root, 'store'), join(root, 'copies'), join(root, 'calls')];
      const traced = 'trace=openat,write,fsync,fdatasync,rename,unlink';
      const node = [process.execPath, '--input-type=module', '-e', WORK, store, copies];
      await promisify(execFile)('strace', ['-f', '-y', '-e', traced, '-o', calls, ...node]);
      const derived: DiskStep[] = [];
      let before: StoreFiles = new Map();
      for (const copy of (await readdir(copies)).sort((a, b) => Number(a) - Number(b))) {
        const after = await filesIn(join(copies, copy));
        derived.push(...levelDbSteps('store', before, after));
        before = after;
      }
      expect(reported(derived)).toEqual(stepsIn(await readFile(calls, 'utf8'), store));
    } finally {
      await rm(root, { recursive: true, force: true });
    }
  },
);
