/** Simulates a power cut after each of a list of steps, and writes every possible disk state as files. */
import { mkdir, mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type DiskImage, type DiskStep, VolatileDisk } from './volatile-disk.ts';

/** A RAM disk is faster: there are hundreds of states, and every start of a store syncs a dozen times. */
const SHARED_MEMORY = '/dev/shm';

export async function quickDirectory(): Promise<string> {
  const isThere = await stat(SHARED_MEMORY).then(
    (found) => found.isDirectory(),
    () => false,
  );
  return mkdtemp(join(isThere ? SHARED_MEMORY : tmpdir(), 'tidemark-power-'));
}

/** Yields the step counts at which to cut the power. It skips those between two writes to one file. */
export function* pointsInTimeIn(steps: readonly DiskStep[], from = 0): Generator<number> {
  for (const [index, { kind, path }] of steps.entries()) {
    const next = steps[index + 1];
    const isWritingOn = kind === 'write' && next?.kind === 'write' && next.path === path;
    if (index >= from && !isWritingOn) yield index + 1;
  }
}

/**
 * Calls `check` with every image that a power cut could leave, and with the number of steps taken. Each image
 * is checked once per phase, because the expectations within a phase are the same.
 */
export async function cutPowerAtEach(
  steps: readonly DiskStep[],
  { from = 0, phaseOf }: { readonly from?: number; readonly phaseOf: (taken: number) => number },
  check: (image: DiskImage, taken: number) => Promise<void>,
): Promise<void> {
  const disk = new VolatileDisk();
  const checked = new Set<string>();
  let applied = 0;
  for (const taken of pointsInTimeIn(steps, from)) {
    for (const step of steps.slice(applied, taken)) disk.apply(step);
    applied = taken;
    for (const [name, image] of disk.images()) {
      const requested = `${name} ${phaseOf(taken)}`;
      if (checked.has(requested)) continue;
      checked.add(requested);
      await check(image, taken);
    }
  }
}

export async function writeImage(image: DiskImage, directory: string): Promise<void> {
  await rm(directory, { recursive: true, force: true });
  await mkdir(directory);
  for (const [path, bytes] of image) {
    if (bytes === null) await mkdir(join(directory, path), { recursive: true });
    else await writeFile(join(directory, path), bytes);
  }
}
