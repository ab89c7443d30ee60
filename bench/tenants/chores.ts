/**
 * Measures what an application does besides single statements: it creates volumes, migrates them, and runs interactive
 * transactions. The targets are relative to 0.5.0, which --beside names.
 */
import { execFile } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { inParallel } from '../many-volumes.ts';
import { untilAtRest } from '../process-io.ts';
import type { SuiteOutcome } from '../suite.ts';
import { atMost, ratio } from '../target.ts';
import { STATEMENTS } from './template.ts';
import { CLIENTS, type TenantCluster, tenantName } from './tenant-cluster.ts';

const CREATIONS = 30;
const TRANSACTIONS = 2_000;
/** 0.5.0 keeps 64 volumes open. */
export const AT_ONCE = { ours: 200, theirs: 60 };

interface ChoreCosts {
  readonly createCpuMs: number;
  readonly migrateSeconds: number;
  readonly transactionCpuMs: number;
  readonly failedTransactions: number;
}

/** The migration opens each volume for the first time. */
export async function measureChores(
  cluster: TenantCluster,
  volumes: number,
  atOnce: number,
): Promise<ChoreCosts> {
  await cluster.growTo(volumes, { areUsed: false });
  cluster.say(`Migrating ${volumes} volumes…`);
  const migrateSeconds = await timeMigration(cluster, 1);
  cluster.say('Creating volumes…');
  await untilAtRest(cluster.pids);
  const createCpuMs = (await cluster.cpuMsOf(() => createVolumes(cluster))) / CREATIONS;
  cluster.say(`Running transactions on ${atOnce} volumes at once…`);
  await selectFrom(cluster, atOnce);
  const rounds = Math.ceil(TRANSACTIONS / atOnce);
  let failedTransactions = 0;
  const transact = async (): Promise<void> => {
    for (let round = 0; round < rounds; round += 1)
      failedTransactions += await transactOnAll(cluster, atOnce);
  };
  await transact();
  const transactionCpuMs = (await cluster.cpuMsOf(transact)) / (rounds * atOnce);
  return { createCpuMs, migrateSeconds, transactionCpuMs, failedTransactions };
}

export function selectFrom(cluster: TenantCluster, volumes: number): Promise<void> {
  return inParallel(CLIENTS, 0, volumes, async (i) => {
    await cluster.client(tenantName(i)).run(STATEMENTS.select(''), [0]);
  });
}

/** Returns the seconds that `tidemark migrate` takes to add a column and an index to every customer. */
export async function timeMigration({ own, target, pids }: TenantCluster, version: number): Promise<number> {
  const folder = join(own.directory, 'migrations');
  mkdirSync(folder, { recursive: true });
  writeFileSync(
    join(folder, `000${version}_add_tag.sql`),
    `ALTER TABLE records_${version} ADD COLUMN tag TEXT;\nCREATE INDEX tags_${version} ON records_${version} (tag);\n`,
  );
  const flags = ['--url', target.httpOrigin, '--yes', ...(version === 1 ? ['--baseline', 'none'] : [])];
  await untilAtRest(pids);
  const startMs = performance.now();
  await promisify(execFile)(process.execPath, [own.commandPath, 'migrate', folder, 'tenant-*', ...flags]);
  return (performance.now() - startMs) / 1_000;
}

async function createVolumes(cluster: TenantCluster): Promise<void> {
  for (let i = 0; i < CREATIONS; i += 1) {
    await cluster.admin.json('POST', '/-/volumes', { name: `new-${i}` });
    for (const sql of ['CREATE TABLE t (n)', 'INSERT INTO t VALUES (1)', 'SELECT n FROM t'])
      await cluster.client(`new-${i}`).run(sql, []);
  }
}

/** No transaction commits before all have written. Returns the number that failed. */
async function transactOnAll(cluster: TenantCluster, volumes: number): Promise<number> {
  const arrived = new Set<number>();
  let release = (): void => {};
  const allOpen = new Promise<void>((resolve) => {
    release = resolve;
  });
  const arrive = (tenant: number): Promise<void> => {
    if (arrived.add(tenant).size === volumes) release();
    return allOpen;
  };
  const transact = (tenant: number): Promise<void> =>
    cluster
      .client(tenantName(tenant))
      .transaction(async (inside) => {
        await inside.run(STATEMENTS.select(''), [0]);
        await inside.run(STATEMENTS.update(''), [0]);
        await arrive(tenant);
      }, 'write')
      .finally(() => arrive(tenant));
  const outcomes = await Promise.allSettled(Array.from({ length: volumes }, (_, i) => transact(i)));
  return outcomes.filter(({ status }) => status === 'rejected').length;
}

export function choresOutcome(
  volumes: number,
  ours: ChoreCosts & { readonly migrateAgainSeconds: number },
  theirs: ChoreCosts | null,
): SuiteOutcome {
  const compared = [
    ['CPU ms to create a volume and run three statements', 0.3, ours.createCpuMs, theirs?.createCpuMs],
    [`seconds to migrate ${volumes} closed volumes`, 0.3, ours.migrateSeconds, theirs?.migrateSeconds],
    [`seconds to migrate ${volumes} ready volumes`, 0.3, ours.migrateAgainSeconds, theirs?.migrateSeconds],
    ['CPU ms per interactive transaction', 1, ours.transactionCpuMs, theirs?.transactionCpuMs],
  ] as const;
  return {
    tables: [
      {
        title: 'Sign-ups, migrations and transactions',
        head: ['', 'this release', '--beside'],
        rows: compared.map(([name, , our, their]) => [name, our.toFixed(1), their?.toFixed(1) ?? '']),
        note: `Transactions are open on ${AT_ONCE.ours} volumes at once, and on ${AT_ONCE.theirs} in the other release, which migrates only closed volumes.`,
      },
    ],
    targets: [
      ...compared.map(([name, wanted, our, their]) =>
        atMost(`${name}, relative to --beside`, wanted, '×', ratio(our, their)),
      ),
      atMost(`failed transactions on ${AT_ONCE.ours} volumes at once`, 0, '', ours.failedTransactions),
    ],
    results: { chores: { ours, theirs } },
  };
}
