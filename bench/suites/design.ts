/**
 * Compares with PostgreSQL what a log-structured store should do well: a clone, a backtrack, and the bytes that a commit
 * sends. Each is measured on a small table, and on one a hundred times as large. ../design/postgres.ts has its methods.
 *
 * The bytes are those between the writer and all other copies, while one client updates random rows. Many updates come
 * first, because PostgreSQL logs a whole page at its first change after a checkpoint, and a cold Tidemark reads the page.
 */
import { postgresSystem } from '../design/postgres.ts';
import { type Traffic, trafficBetween } from '../design/sockets.ts';
import type { LoadedSystem } from '../design/system.ts';
import { tidemarkSystem } from '../design/tidemark.ts';
import { MB, rowsIn, TABLE } from '../imported-table.ts';
import { inParallel } from '../many-volumes.ts';
import { metric } from '../report.ts';
import type { Suite, SuiteContext } from '../suite.ts';
import { Timings } from '../timings.ts';
import { updates } from '../workloads/update.ts';

const MEGABYTES = { quick: 30, full: 1_000 };
const SIZE_FACTOR = 100;
const WARM_UP = { clients: 16, commits: { quick: 100, full: 1_000 } };
const COUNTED_COMMITS = { quick: 200, full: 2_000 };

export interface DesignResult extends Traffic {
  readonly system: string;
  readonly version: string;
  readonly megabytes: number;
  readonly cloneMs: number;
  readonly backtrackMs: number;
}

export const design: Suite = {
  name: 'design',
  about: 'clones, backtracks and the bytes of a commit beside PostgreSQL, at two sizes',
  takes: ['megabytes'],
  run: async (context) => {
    const largeMb = context.megabytes ?? MEGABYTES[context.isQuick ? 'quick' : 'full'];
    const systems = [await tidemarkSystem(context), await postgresSystem(context)].filter(
      (one) => one !== null,
    );
    const results: DesignResult[] = [];
    for (const megabytes of [largeMb / SIZE_FACTOR, largeMb]) {
      const rows = rowsIn(megabytes * MB);
      for (const { name, version, load } of systems) {
        const loaded = await load(megabytes, rows);
        const timings = await timeOperations(context, loaded);
        context.found({ ...timings.outcome(`${name}, ${metric(megabytes)} MB`), results: {} });
        context.say('Counting bytes…');
        results.push({
          system: name,
          version,
          megabytes,
          cloneMs: timings.medianMs('clone'),
          backtrackMs: timings.medianMs('backtrack'),
          ...(await trafficOfCommit(context, loaded, rows)),
        });
      }
    }
    const head = ['system', 'MB', 'clone, ms', 'backtrack, ms', 'bytes sent', 'bytes received'];
    const rows = results.map(({ system, version, megabytes, cloneMs, backtrackMs, sent, received }) => [
      `${system} ${version}`,
      ...[megabytes, cloneMs, backtrackMs, sent, received].map(metric),
    ]);
    const note = 'The bytes are those of one commit, between the writer and all other copies.';
    return { tables: [{ title: 'Medians', head, rows, note }], targets: [], results: { design: results } };
  },
};

/** One round comes first and is not counted. */
async function timeOperations({ load, say }: SuiteContext, loaded: LoadedSystem): Promise<Timings> {
  const timings = new Timings();
  for (const operation of ['clone', 'backtrack'] as const) {
    for (let round = 0; round <= load.rounds; round += 1) {
      say(round === 0 ? `A first ${operation}…` : `Round ${round} of ${load.rounds}…`);
      await loaded[operation](round === 0 ? new Timings() : timings);
    }
  }
  return timings;
}

async function trafficOfCommit(
  { isQuick }: SuiteContext,
  loaded: LoadedSystem,
  rows: number,
): Promise<Traffic> {
  const length = isQuick ? 'quick' : 'full';
  const update = async (commits: number): Promise<void> => {
    const client = await loaded.way.connect();
    const operation = updates(TABLE, rows).operation(client, 0);
    for (let done = 0; done < commits; done += 1) await operation();
    await client.close();
  };
  await inParallel(WARM_UP.clients, 0, WARM_UP.clients, () => update(WARM_UP.commits[length]));
  const commits = COUNTED_COMMITS[length];
  const before = await loaded.replication();
  await update(commits);
  const { sent, received } = trafficBetween(before, await loaded.replication());
  return { sent: sent / commits, received: received / commits };
}
