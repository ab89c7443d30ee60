/**
 * Measures the recovery of many small customers with one command, beside one command for each. It restores from a
 * directory, and from a copy of it below TIDEMARK_BENCH_BUCKET if that is set to an `s3://` location.
 */
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { promisify } from 'node:util';
import { openObjectStore } from '../../src/adapters/object-store/open.ts';
import { MIB } from '../../src/base/limits.ts';
import { inParallel } from '../many-volumes.ts';
import { metric } from '../report.ts';
import type { Suite, SuiteContext, SuiteOutcome } from '../suite.ts';
import { type TenantCluster, tenantName, withTenantCluster } from '../tenants/tenant-cluster.ts';

const SINGLES = 2;
const CHECKED_EVERY = 10;
const AT_ONCE = 8;
const PRINT_USAGE = 'process.on("exit", () => console.error(JSON.stringify(process.resourceUsage())))';

/** The times are per customer. */
interface Cost {
  readonly commandMs: number;
  readonly clusterMs: number;
  readonly elapsedMs: number;
  readonly peakMib: number;
}

export const restore: Suite = {
  name: 'restore',
  run: async (context) => {
    const count = context.isQuick ? 100 : 1_000;
    const directory = join(context.scratch, 'store');
    context.say(`Backing up ${count} customers…`);
    await withTenantCluster(
      context,
      { storageProcesses: 1, env: { TIDEMARK_BACKUP: directory } },
      async (cluster) => {
        await cluster.growTo(count);
        await inParallel(AT_ONCE, 0, count, (index) => cluster.admin.backUp(tenantName(index)));
      },
    );
    const measure = async (store: string, url: string): Promise<SuiteOutcome> => {
      context.say(`Restoring from ${store}…`);
      return outcomeOf(
        store,
        count,
        await withTenantCluster(context, { storageProcesses: 1 }, (cluster) => compare(cluster, url, count)),
      );
    };
    const local = await measure('a directory', directory);
    const bucket = process.env.TIDEMARK_BENCH_BUCKET;
    if (!bucket) return local;
    context.found(local);
    return measure('S3', await copyTo(context, directory, bucket));
  },
};

function outcomeOf(
  store: string,
  count: number,
  { all, single }: Record<'all' | 'single', Cost>,
): SuiteOutcome {
  const cells = (cost: Cost): string[] =>
    [cost.commandMs, cost.clusterMs, cost.elapsedMs, cost.peakMib].map((value) => metric(value));
  return {
    tables: [
      {
        title: `Restoring ${count} customers with 30 tables each from ${store}`,
        head: ['commands', 'command CPU ms', 'cluster CPU ms', 'elapsed ms', 'command peak MiB'],
        rows: [
          ['one for all', ...cells(all)],
          ['one for each', ...cells(single)],
        ],
        note: 'Times are per customer.',
      },
    ],
    targets: [
      {
        name: `the command's CPU time per customer from ${store}, relative to one command for each`,
        wanted: 0.1,
        is: 'at-most',
        unit: '×',
        found: all.commandMs / single.commandMs,
      },
    ],
    results: { [store]: { count, all, single } },
  };
}

/** Returns the location of the copy, which is deleted when the suite ends. */
async function copyTo(context: SuiteContext, directory: string, bucket: string): Promise<string> {
  const store = await openObjectStore(bucket.replace(/\?|$/, `/bench-${randomUUID()}$&`));
  const keys = (await readdir(directory, { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => relative(directory, join(parentPath, name)));
  const forAll = (act: (key: string) => Promise<void>): Promise<void> =>
    inParallel(AT_ONCE, 0, keys.length, (index) => act(keys[index]!));
  context.closeLater(() => forAll((key) => store.delete(key)).finally(() => store.close()));
  await forAll(async (key) => store.put(key, await readFile(join(directory, key))));
  return store.url;
}

async function compare(
  cluster: TenantCluster,
  url: string,
  count: number,
): Promise<Record<'all' | 'single', Cost>> {
  const all = await costOf(cluster, count, [[url, 'tenant-*']]);
  const singles = Array.from({ length: SINGLES }, (_, index) => [url, tenantName(index), `copy-${index}`]);
  const single = await costOf(cluster, SINGLES, singles);
  await inParallel(AT_ONCE, 0, count / CHECKED_EVERY, async (index) => {
    const name = tenantName(index * CHECKED_EVERY);
    const rows = await cluster.client(name).run('SELECT 1 FROM records_0 WHERE status = ?', [name]);
    if (rows !== 1) throw new Error(`${name} was not restored with its own row`);
  });
  return { all, single };
}

async function costOf(
  cluster: TenantCluster,
  customers: number,
  commands: readonly string[][],
): Promise<Cost> {
  const start = ['--import', `data:text/javascript,${PRINT_USAGE}`, cluster.own.commandPath, 'restore'];
  const env = { ...process.env, TIDEMARK_URL: cluster.target.httpOrigin };
  const usages: NodeJS.ResourceUsage[] = [];
  const startedMs = performance.now();
  const clusterMs = await cluster.cpuMsOf(async () => {
    for (const args of commands) {
      const { stderr } = await promisify(execFile)(process.execPath, [...start, ...args], { env });
      usages.push(JSON.parse(stderr.trim().split('\n').at(-1) ?? ''));
    }
  });
  const micros = usages.reduce((sum, usage) => sum + usage.userCPUTime + usage.systemCPUTime, 0);
  return {
    commandMs: micros / 1_000 / customers,
    clusterMs: clusterMs / customers,
    elapsedMs: (performance.now() - startedMs) / customers,
    peakMib: (Math.max(...usages.map(({ maxRSS }) => maxRSS)) * 1_024) / MIB,
  };
}
