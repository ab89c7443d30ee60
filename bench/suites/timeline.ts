/**
 * Times the operations on a volume's history, on a small volume and on one a hundred times as large. Only a masked
 * copy may take longer on the large one. An operation that yields a volume ends with the result of its first select.
 */
import type { AdminDriver } from '../drivers/admin.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { importTable, TABLE } from '../imported-table.ts';
import { request } from '../many-volumes.ts';
import { LIKE_UP, ownCluster } from '../own-cluster.ts';
import type { Suite } from '../suite.ts';
import { atMost } from '../target.ts';
import { Timings } from '../timings.ts';

const MEGABYTES = { quick: 30, full: 1_000 };
const SIZE_FACTOR = 100;
const CHANGED_ROWS = 100;
/** Each round repeats the steps this often. One more round comes first and is not counted, while V8 compiles. */
const RUNS_PER_ROUND = 3;
const COUNT_CHANGED = `SELECT count(*) FROM ${TABLE} WHERE id = 1 AND v = 'changed'`;
const MOST_MS = { clone: 100, backtrack: 250, diff: 1_000 };

interface Volume {
  readonly megabytes: number;
  readonly target: WsTarget;
  readonly rows: number;
  readonly timings: Timings;
}

export const timeline: Suite = {
  name: 'timeline',
  about: 'clones, snapshots, diffs, merges, backtracks, and the resets and masks of previews, at two sizes',
  takes: ['megabytes'],
  run: async (context) => {
    const { target: main, admin } = await ownCluster(context, 'this suite imports large volumes', LIKE_UP);
    const largeMb = context.megabytes ?? MEGABYTES[context.isQuick ? 'quick' : 'full'];
    const imported = async (volume: string, megabytes: number): Promise<Volume> => {
      const target = { ...main, volume };
      return {
        megabytes,
        target,
        timings: new Timings(),
        ...(await importTable(context, target, megabytes)),
      };
    };
    const [small, large] = [await imported('small', largeMb / SIZE_FACTOR), await imported('large', largeMb)];
    context.say('Warming up…');
    await admin.settled();
    for (let run = -RUNS_PER_ROUND; run < RUNS_PER_ROUND * context.load.rounds; run += 1) {
      if (run >= 0) context.say(`Run ${run + 1} of ${RUNS_PER_ROUND * context.load.rounds}…`);
      for (const volume of [small, large])
        await branchAndMerge(admin, volume, run < 0 ? new Timings() : volume.timings);
    }
    context.say('Masking…');
    for (const volume of [small, large]) await mask(admin, volume);
    const titleOf = ({ megabytes }: Volume): string =>
      `${megabytes} MB, of which ${CHANGED_ROWS} rows change`;
    context.found(small.timings.outcome(titleOf(small)));
    const growthOf = (step: string): number => large.timings.medianMs(step) / small.timings.medianMs(step);
    return large.timings.outcome(titleOf(large), [
      ...Object.entries(MOST_MS).map(([step, ms]) => atMost(step, ms, 'ms', large.timings.medianMs(step))),
      ...['clone', 'backtrack'].map((step) =>
        atMost(`${step}, relative to the small volume`, 1.2, '×', growthOf(step)),
      ),
    ]);
  },
};

/** Changes a clone, merges it, and takes both volumes back to where they were. */
async function branchAndMerge(admin: AdminDriver, { target, rows }: Volume, timings: Timings): Promise<void> {
  const source = target.volume;
  const branch = { ...target, volume: `${source}-branch` };
  const clone = async (reset: boolean): Promise<void> => {
    await admin.json('POST', '/-/clones', { source, name: branch.volume, reset });
    await requireChanged(branch, false);
  };
  await timings.time('snapshot', () =>
    admin.json('POST', `/-/volumes/${source}/snapshots`, { name: 'before' }),
  );
  await timings.time('clone', () => clone(false));
  // The rows are far apart, so that in the large volume each is on a different page.
  const ids = Array.from({ length: CHANGED_ROWS }, (_, i) => 1 + Math.floor((i * rows) / CHANGED_ROWS));
  await request(branch, `UPDATE ${TABLE} SET v = 'changed' WHERE id IN (${ids.join()})`);
  const events = await timings.time('diff', () =>
    admin.events<{ readonly kind: string }>('/-/diff', { from: source, to: branch.volume }),
  );
  const found = events.filter(({ kind }) => kind === 'update').length;
  if (found !== new Set(ids).size) throw new Error(`the diff of ${source} has ${found} changed rows`);
  await timings.time('merge', () => admin.json('POST', '/-/merge', { from: branch.volume, into: source }));
  await requireChanged(target, true);
  await timings.time('backtrack', async () => {
    await admin.json('POST', `/-/volumes/${source}/backtrack`, { to: 'before' });
    await requireChanged(target, false);
  });
  await timings.time('reset', () => clone(true));
  await admin.json('DELETE', `/-/volumes/${branch.volume}?force=true`);
  await admin.json('DELETE', `/-/volumes/${source}/snapshots/before`);
}

function mask(admin: AdminDriver, { target, timings }: Volume): Promise<void> {
  const name = `${target.volume}-masked`;
  const sql = `UPDATE ${TABLE} SET v = 'changed' WHERE id <= ${CHANGED_ROWS}`;
  return timings.time('masked copy', async () => {
    await admin.events('/-/masked-clones', { source: target.volume, name, mask: sql });
    await requireChanged({ ...target, volume: name }, true);
  });
}

async function requireChanged(target: WsTarget, isChanged: boolean): Promise<void> {
  if (Number(await request(target, COUNT_CHANGED)) === Number(isChanged)) return;
  throw new Error(`volume ${target.volume} ${isChanged ? 'lacks' : 'still has'} the change`);
}
