/**
 * Runs `tidemark migrate` over many volumes, twice. The first migration finds them closed, because they are clones
 * that have never been opened. Each migration adds a column and updates two rows.
 */
import { execFile } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { inParallel, request } from '../../many-volumes.ts';
import { LIKE_UP, ownCluster } from '../../own-cluster.ts';
import type { Suite } from '../../suite.ts';
import { atMost } from '../../target.ts';
import { Timings } from '../../timings.ts';

const VOLUMES = { quick: 50, full: 1_000 };
const AT_ONCE = 8;
const MOST_MS_PER_VOLUME = 120;
const STEPS = ['first migration', 'second migration'] as const;

export const migrate: Suite = {
  name: 'migrate',
  about: 'small migrations over a thousand volumes',
  run: async (context) => {
    const { own, target, admin } = await ownCluster(context, 'this suite creates many volumes', LIKE_UP);
    const count = VOLUMES[context.isQuick ? 'quick' : 'full'];
    await request(target, 'CREATE TABLE product (id INTEGER PRIMARY KEY, price INTEGER NOT NULL)');
    await request(target, 'INSERT INTO product VALUES (1, 1), (2, 5)');
    context.say(`Creating ${count} volumes…`);
    await inParallel(AT_ONCE, 0, count, (i) =>
      admin.json('POST', '/-/clones', { source: target.volume, name: `shop-${i}` }),
    );
    const folder = join(context.scratch, 'migrations');
    await mkdir(folder);
    const command = [own.commandPath, 'migrate', folder, 'shop-*', '--url', target.httpOrigin];
    const timings = new Timings();
    for (const [i, step] of STEPS.entries()) {
      context.say(`Running the ${step}…`);
      const sql = `ALTER TABLE product ADD COLUMN note_${i} TEXT; UPDATE product SET price = price * 10`;
      await writeFile(join(folder, `${i + 1}_prices.sql`), sql);
      await timings.time(step, () => promisify(execFile)(process.execPath, command));
    }
    await inParallel(AT_ONCE, 0, count, async (i) => {
      const price = await request(
        { ...target, volume: `shop-${i}` },
        'SELECT price FROM product WHERE id = 1',
      );
      if (price !== '100') throw new Error(`shop-${i} did not get each migration exactly once`);
    });
    return timings.outcome(`Migrating ${count} volumes`, [
      atMost('time for each closed volume', MOST_MS_PER_VOLUME, 'ms', timings.medianMs(STEPS[0]) / count),
    ]);
  },
};
