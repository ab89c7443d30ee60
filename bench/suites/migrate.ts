/**
 * Runs `tidemark migrate` over many closed volumes: once undisturbed, and once with kills and a failover.
 *
 * The migration adds a column and updates two rows. The volumes are clones that have never been opened. The
 * compute nodes have just started, so each also checks the history window of every volume.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { TidemarkError } from '../../src/base/errors.ts';
import { MIB } from '../../src/base/limits.ts';
import { AdminDriver } from '../drivers/admin.ts';
import { WsConnection } from '../drivers/ws.ts';
import { inParallel, request } from '../many-volumes.ts';
import { ownCluster } from '../own-cluster.ts';
import { processPeakBytes } from '../process-io.ts';
import type { Suite } from '../suite.ts';
import { ratio } from '../target.ts';

const FEW = 100;
const MANY = 1_000;
const MANY_WHEN_QUICK = 200;
const PARENTS = 10;
const READERS = 4;
const READ_WITHIN_MS = 60_000;
const KILLS = 3;
/** Each new run reads the journals of the volumes before it again, so the kills come early. */
const KILL_INTERVAL_VOLUMES = 25;
const SCHEMA = [
  'CREATE TABLE product (id INTEGER PRIMARY KEY, price INTEGER NOT NULL)',
  'INSERT INTO product VALUES (1, 1), (2, 5)',
];
/** A second run of either would show in the price. */
const FIRST = 'ALTER TABLE product ADD COLUMN currency TEXT; UPDATE product SET price = price * 100';
const SECOND = 'UPDATE product SET price = price + 1';
const EXPECTED_PRICE = '101';

export const migrate: Suite = {
  name: 'migrate',
  run: async (context) => {
    const { own, target } = await ownCluster(context, 'this suite kills processes', {
      isApart: true,
      // This is the layout of `tidemark up`.
      storageProcesses: 3,
      computeNodes: 2,
    });
    const many = context.isQuick ? MANY_WHEN_QUICK : MANY;
    const admin = new AdminDriver(target);
    context.closeLater(() => admin.close());
    const folder = join(context.scratch, 'migrations');
    await mkdir(folder);
    await writeFile(join(folder, '1_cents.sql'), FIRST);
    for (const sql of SCHEMA) await request(target, sql);

    const create = async (prefix: string, count: number): Promise<void> => {
      const clone = async (i: number): Promise<void> => {
        // Each parent records its clones, so several parents share that work.
        const source = i < PARENTS ? target.volume : `${prefix}-${i % PARENTS}`;
        await admin.json('POST', '/-/clones', { source, name: `${prefix}-${i}` });
        if (i % 100 === 0) context.say(`Creating ${i} of ${count} volumes…`);
      };
      await inParallel(1, 0, PARENTS, clone);
      await inParallel(PARENTS, PARENTS, count, clone);
    };
    /** Calls `onMigrated` for each volume that the command reports, and resolves with its exit code. */
    const run = async (
      url: string,
      pattern: string,
      onMigrated: (child: ChildProcess) => void,
    ): Promise<number | null> => {
      const args = [own.commandPath, 'migrate', folder, pattern, '--url', url];
      const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] });
      context.closeLater(() => void child.kill());
      createInterface(child.stdout).on('line', (line) => line.includes(': applied ') && onMigrated(child));
      createInterface(child.stderr).on('line', (line) => context.say(line));
      return (await once(child, 'close'))[0];
    };
    const [firstUrl = '', secondUrl = ''] = own.computeUrls;
    const measure = async (
      prefix: string,
      count: number,
    ): Promise<{ count: number; seconds: number; peakBytes: number }> => {
      await create(prefix, count);
      await own.restartCompute();
      let migrated = 0;
      const startMs = performance.now();
      const code = await run(firstUrl, `${prefix}-*`, () => migrated++);
      const seconds = (performance.now() - startMs) / 1_000;
      if (code !== 0 || migrated !== count)
        throw new TidemarkError(
          'INTERNAL',
          `the command migrated ${migrated} of ${count} volumes, and exited with ${code}`,
        );
      return { count, seconds, peakBytes: processPeakBytes(own.pid('compute')) ?? Number.NaN };
    };
    const runs = [await measure('few', FEW), await measure('many', many)] as const;

    for (const { count, seconds, peakBytes } of runs)
      context.say(`${count} volumes took ${seconds.toFixed(1)} s and ${(peakBytes / MIB).toFixed(0)} MiB.`);
    context.say('Migrating again, with kills…');
    await writeFile(join(folder, '2_fee.sql'), SECOND);
    await own.restartCompute();
    let [total, kills] = [0, 0];
    const disturb = (child: ChildProcess): void => {
      total += 1;
      // The compute node that the command talks to dies, so the other takes over its volumes.
      if (total === KILL_INTERVAL_VOLUMES) process.kill(own.pid('compute'), 'SIGKILL');
      if (total % KILL_INTERVAL_VOLUMES !== 0 || kills === KILLS) return;
      kills += 1;
      child.kill('SIGKILL');
    };
    let code = await run(firstUrl, 'many-*', disturb);
    while (code === null) code = await run(secondUrl, 'many-*', disturb);

    context.say('Reading every volume…');
    let wrong = 0;
    const second = new AdminDriver({ ...target, httpOrigin: secondUrl });
    context.closeLater(() => second.close());
    await inParallel(READERS, 0, many, async (i) => {
      const connection = await WsConnection.open({ ...target, httpOrigin: secondUrl, volume: `many-${i}` });
      const [[price, entries] = []] = await connection
        .execute('SELECT price, (SELECT count(*) FROM _tidemark_migrations) FROM product WHERE id = 1')
        .finally(() => connection.close());
      await second.json('POST', `/-/volumes/many-${i}/close`, { openedWithinMs: READ_WITHIN_MS });
      if (price?.value !== EXPECTED_PRICE || entries?.value !== '2') wrong += 1;
    });

    const [small, large] = runs;
    return {
      tables: [
        {
          title: 'One small migration over closed volumes',
          head: ['volumes', 'seconds', 'peak MiB of the compute node'],
          rows: runs.map(({ count, seconds, peakBytes }) => [
            String(count),
            seconds.toFixed(1),
            (peakBytes / MIB).toFixed(0),
          ]),
          note: `A second migration ran with ${kills} kills of the command and one of its compute node. Its last run exited with ${code}.`,
        },
      ],
      targets: [
        {
          name: `time for ${many} volumes`,
          wanted: (120 * many) / MANY,
          is: 'at-most',
          unit: 's',
          found: large.seconds,
        },
        {
          name: `memory, relative to ${FEW} volumes`,
          wanted: 1.3,
          is: 'at-most',
          unit: '×',
          found: ratio(large.peakBytes, small.peakBytes),
        },
        { name: 'volumes not migrated exactly once', wanted: 0, is: 'at-most', unit: '', found: wrong },
      ],
      results: { runs, kills, wrong },
    };
  },
};
