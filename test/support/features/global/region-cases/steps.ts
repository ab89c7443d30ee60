/** What the fixed cases of three or more regions share. They also run in the arena of mutants, and so without Vitest. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { namedOf, readRetention } from '../../../../../compute-node/cluster/io/volume-registers.ts';
import { RetainedState } from '../../../../../compute-node/timelines/retained-state.ts';
import { toPageNumber } from '../../../../../src/log/lsn.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../../../../src/timeline/resolve-point-in-time.ts';
import { common, isolate, type Region, read, startRegions, UNOBSERVED, write } from '../memory-regions.ts';
import { POLL_TIMEOUT_MS } from '../../../poll-timeout.ts';

export type Cases = Readonly<Record<string, () => Promise<void>>>;

/** The page that the cases write. */
export const PAGE = 2;

/** Starts the regions. The first is the primary region, and the `added` ones follow it. */
export async function regionsOf<Name extends string>(names: readonly Name[], added = names.slice(1)) {
  const regions = await startRegions(names);
  const first = regions[names[0]!];
  await write(first, 1, 0);
  await write(first, PAGE, 1);
  for (const name of added) await add(first, name);
  return regions;
}

export const add = ({ global }: Region, to: string, maxLagMs: number | null = null) =>
  global.add('main', { to, maxLagMs }, UNOBSERVED);

export const promote = ({ global }: Region, force = false) =>
  global.promote('main', { allowDataLoss: true, force, keyGap: 0 });

/** Polls a condition. Errors count as false, because a volume may be in the middle of reopening. */
export async function when(holds: () => Promise<boolean>): Promise<void> {
  const untilMs = performance.now() + POLL_TIMEOUT_MS;
  while (!(await holds().catch(() => false))) {
    assert(performance.now() < untilMs, `timed out waiting for ${holds}`);
    await sleep(10);
  }
}

/** Leaves `from` frozen in an offer that `to` never hears of. */
export async function freeze(from: Region, to: Region): Promise<void> {
  (await from.open()).engine.drain = async () => void isolate(to);
  from.global.switchover('main', to.name).catch(() => null);
  await when(async () => (await from.state()).phase === 'offering');
}

/** Writes in the primary region, and waits until the others have followed it that far. */
export async function replicate(primary: Region, byte: number, ...others: Region[]): Promise<void> {
  await write(primary, PAGE, byte);
  for (const other of others) {
    await when(async () => (await read(other, PAGE)) === byte || (await other.state()).stale !== null);
    assert.equal((await other.state()).stale, null);
  }
}

/** Returns the byte that the page has in each snapshot of a region. */
export async function snapshotsOf({ open, context }: Region): Promise<Record<string, number | undefined>> {
  const { log } = await open();
  const bytes: Record<string, number | undefined> = {};
  for (const { name, point } of (await readRetention(context.directory.registers, namedOf(log))).pins) {
    if (!name.startsWith(SNAPSHOT_PIN_PREFIX)) continue;
    const state = await RetainedState.open(context, log, point.lsn, 'test');
    bytes[name.slice(SNAPSHOT_PIN_PREFIX.length)] = (await state.read([toPageNumber(PAGE)]))[0]?.data[0];
    await state.close();
  }
  return bytes;
}

export async function assertEqualPages({ global }: Region, others: readonly string[]): Promise<void> {
  const { regions = [] } = await global.verify('main', UNOBSERVED);
  assert.deepEqual(
    Object.fromEntries(regions.map(({ region, differingPages }) => [region, differingPages])),
    Object.fromEntries(others.map((region) => [region, 0])),
  );
}

/** Stops the wall clock that a region's promotions read. */
export function setWallClock({ context }: Region, wallMs: number): void {
  const now = () => ({ ...common.clock.now(), wallMicros: wallMs * 1_000 });
  Object.assign(context, { clock: { ...common.clock, now } });
}
