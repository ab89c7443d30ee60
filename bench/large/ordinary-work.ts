/** Measures ordinary work on a volume that is larger than its cache: one-row commits, and a scan during garbage collection. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { runLoad } from '../load.ts';
import { inTurn } from '../pairs.ts';
import type { SuiteContext } from '../suite.ts';
import { timed } from '../timeline/setting.ts';
import { wsWay } from '../ways/ws.ts';
import { anyId } from '../workloads/rows.ts';
import { writeSource } from './data-set.ts';
import { ORDERS } from './orders.ts';
import { LIKE_UP, NO_CACHE_FILE, StoredVolume } from './stored-volume.ts';

/** A short history window lets garbage collection begin soon after a statement. */
const WINDOW_MS = 10_000;
const CLUSTER = {
  ...LIKE_UP,
  computeArgs: ['--page-cache-bytes=32MiB'],
  env: { ...LIKE_UP.env, ...NO_CACHE_FILE, TIDEMARK_WINDOW_MS: String(WINDOW_MS) },
};
/** Phases are short and numerous, because a machine's speed varies from second to second. V8 needs a long warm-up. */
const COMMITS = { phase: { warmUpMs: 20, durationMs: 200 }, warmUpPhases: 100, phases: 60 };
const CACHED_ROWS = 200;

export interface OrdinaryWork {
  /** Commits a second. */
  readonly cachedCommits: number;
  readonly coldCommits: number;
  /** The time of a scan during garbage collection, relative to idle nodes. Only this release has it. */
  readonly scanSlowdown?: number;
}

/** Returns the figures of each release. */
export async function measureOrdinaryWork(context: SuiteContext, bytes: number): Promise<OrdinaryWork[]> {
  const { say } = context;
  const source = await writeSource(ORDERS, join(context.scratch, 'source.sqlite'), bytes);
  return StoredVolume.withEach(context, CLUSTER, async (volumes) => {
    say('Importing a volume for one-row commits…');
    await Promise.all(volumes.map((volume) => volume.meter.measure(() => volume.import(source.path))));
    rmSync(source.path);
    const ours = volumes[0]!;
    const idleScanMs = await timeColdScan(ours);
    say('Committing single cached rows…');
    const cached = await commitRates(volumes, Math.min(CACHED_ROWS, source.rows));
    say('Committing single rows from all over the volume…');
    const cold = await commitRates(volumes, source.rows);
    say('Scanning after a VACUUM…');
    await ours.run('VACUUM');
    await sleep(WINDOW_MS);
    const scanSlowdown = (await timeColdScan(ours)) / idleScanMs;
    return volumes.map((volume, i) => ({
      cachedCommits: cached[i]!,
      coldCommits: cold[i]!,
      ...(volume === ours ? { scanSlowdown } : {}),
    }));
  });
}

async function timeColdScan(volume: StoredVolume): Promise<number> {
  await volume.emptyCaches();
  return timed(() => volume.run(ORDERS.scan));
}

async function commitRates(volumes: readonly StoredVolume[], rows: number): Promise<readonly number[]> {
  const connected = await Promise.all(
    volumes.map(async ({ target }) => ({ client: await wsWay(target).connect(), rates: [] as number[] })),
  );
  for (let phase = -COMMITS.warmUpPhases; phase < COMMITS.phases; phase += 1) {
    for (const { client, rates } of inTurn(connected, phase)) {
      const update = async (): Promise<void> => {
        await client.run('UPDATE orders SET cents = cents + 1 WHERE id = ?', [anyId(rows)]);
      };
      const { perSecond } = await runLoad({ operations: [update], ...COMMITS.phase });
      if (phase >= 0) rates.push(perSecond);
    }
  }
  for (const { client } of connected) await client.close();
  return connected.map(({ rates }) => rates.reduce((sum, rate) => sum + rate) / rates.length);
}
