/**
 * Spreads the same clients over more and more customers: volumes in Tidemark, and schemas in PostgreSQL. Each statement
 * goes to a random customer, and all numbers of customers take turns.
 */
import { median } from '../contest.ts';
import { agentOf } from '../drivers/request.ts';
import { type Operation, runLoad } from '../load.ts';
import { inParallel } from '../many-volumes.ts';
import { ownCluster } from '../own-cluster.ts';
import { postgresWay } from '../peers/postgres.ts';
import { cpuTimeMs, untilAtRest } from '../process-io.ts';
import type { Suite, SuiteContext, SuiteOutcome } from '../suite.ts';
import { atLeast, atMost, ratio, type Target } from '../target.ts';
import { HttpClient } from '../ways/http.ts';
import { postgresTemplate, ROWS, STATEMENTS, TEMPLATE, TEMPLATE_VOLUME } from '../workloads/customer.ts';
import { zipf } from '../workloads/skew.ts';

const CLIENTS = 16;
const CLONES_AT_ONCE = 32;
const KINDS = ['select', 'update'] as const;
const FEW = 16;
/** Each customer takes PostgreSQL 150 files on each of six servers. */
const CUSTOMERS = 1_000;
const SIZES = [1, FEW, 200, CUSTOMERS];
const MOST_CPU = { select: 2, update: 3 };

type StatementKind = (typeof KINDS)[number];

interface TenantSystem {
  readonly name: string;
  readonly pids: readonly number[];
  /** True if each connection has a cache of its own to fill. */
  readonly warmsEachClient: boolean;
  run(kind: StatementKind, tenant: number, client: number): Promise<unknown>;
}

interface SpreadCase {
  readonly system: TenantSystem;
  readonly size: number;
  readonly isSkewed: boolean;
  readonly rounds: Record<StatementKind, SpreadRate[]>;
}

export type SpreadRate = Readonly<Record<'perSecond' | 'p99Ms' | 'cpuMs', number>>;

const below = (count: number): number => Math.floor(Math.random() * count);

export const spread: Suite = {
  name: 'spread',
  about: 'selects and updates over up to 1,000 volumes, compared with schemas in PostgreSQL',
  run: measureSpread,
};

async function measureSpread(context: SuiteContext): Promise<SuiteOutcome> {
  const cluster = await tidemark(context);
  await warmUp(cluster, 'select', CUSTOMERS);
  for (const kind of KINDS)
    await measure(context, { system: cluster, size: CUSTOMERS, isSkewed: false }, kind);
  const ours = casesOf(cluster);
  const peer = await postgres(context);
  const cases = [...ours, ...(peer === null ? [] : casesOf(peer))];
  // The selects come first, so that they do not pay for the coalescing of the updates.
  for (const kind of KINDS) {
    if (peer !== null) await warmUp(peer, kind, CUSTOMERS);
    for (let round = 1; round <= context.load.rounds; round += 1) {
      context.say(`Spreading ${kind}s over the customers, round ${round} of ${context.load.rounds}…`);
      for (const one of cases) {
        if (one.size === 1) await untilAtRest([...cluster.pids, ...(peer?.pids ?? [])]);
        // PostgreSQL's connections need this too: after a rest, each first checks all of its prepared statements.
        if (!one.isSkewed) await warmUp(one.system, 'select', one.size);
        one.rounds[kind].push(await measure(context, one, kind));
      }
    }
  }
  const rows = cases.map((one) => [
    one.system.name,
    `${one.size}${one.isSkewed ? ', skewed' : ''}`,
    ...KINDS.flatMap((kind) => [
      medianOf(one, kind, 'perSecond').toFixed(0),
      medianOf(one, kind, 'p99Ms').toFixed(0),
      medianOf(one, kind, 'cpuMs').toFixed(2),
    ]),
  ]);
  return {
    tables: [
      {
        title: `${CLIENTS} clients over many customers`,
        head: ['', 'customers', ...KINDS.flatMap((kind) => [`${kind}s/s`, 'p99 ms', 'CPU ms'])],
        rows,
        note: 'CPU time covers all servers, but not the clients. The skewed load has a Zipf distribution.',
      },
    ],
    targets: KINDS.flatMap((kind) => targetsOf(ours, kind)),
    results: { spread: cases.map((one) => ({ ...one, system: one.system.name })) },
  };
}

function casesOf(system: TenantSystem): SpreadCase[] {
  return SIZES.flatMap((size) =>
    (size === CUSTOMERS ? [false, true] : [false]).map((isSkewed) => ({
      system,
      size,
      isSkewed,
      rounds: { select: [], update: [] },
    })),
  );
}

function warmUp(system: TenantSystem, kind: StatementKind, size: number): Promise<void> {
  return inParallel(CLIENTS, 0, CLIENTS, async (client) => {
    const [first, step] = system.warmsEachClient ? [0, 1] : [client, CLIENTS];
    for (let tenant = first; tenant < size; tenant += step) await system.run(kind, tenant, client);
  });
}

async function measure(
  { load }: SuiteContext,
  { system, size, isSkewed }: Omit<SpreadCase, 'rounds'>,
  kind: StatementKind,
): Promise<SpreadRate> {
  const pick = isSkewed ? zipf(size) : () => below(size);
  const operations = Array.from(
    { length: CLIENTS },
    (_, client): Operation =>
      async () => {
        await system.run(kind, pick(), client);
      },
  );
  const usedMs = (): number => cpuTimeMs(system.pids) ?? Number.NaN;
  const beforeMs = usedMs();
  const { perSecond, p99Ms, allOperations } = await runLoad({ ...load, operations });
  return { perSecond, p99Ms, cpuMs: (usedMs() - beforeMs) / allOperations };
}

function medianOf({ rounds }: SpreadCase, kind: StatementKind, field: keyof SpreadRate): number {
  return median(rounds[kind].map((rate) => rate[field]));
}

function targetsOf(cases: readonly SpreadCase[], kind: StatementKind): Target[] {
  const uniform = cases.filter(({ isSkewed }) => !isSkewed);
  const at = (wanted: number, field: keyof SpreadRate): number | undefined => {
    const found = uniform.find(({ size }) => size === wanted);
    return found && medianOf(found, kind, field);
  };
  const lowest = Math.min(
    ...uniform.filter(({ size }) => size > FEW).map((one) => medianOf(one, kind, 'perSecond')),
  );
  return [
    atMost(
      `CPU time per ${kind} over ${CUSTOMERS} volumes, relative to one`,
      MOST_CPU[kind],
      '×',
      ratio(at(CUSTOMERS, 'cpuMs'), at(1, 'cpuMs')),
    ),
    atLeast(
      `lowest rate of ${kind}s over more volumes, relative to ${FEW}`,
      0.4,
      '×',
      ratio(lowest, at(FEW, 'perSecond')),
    ),
  ];
}

/** Each volume is a clone of one template, and has been opened and changed. */
async function tidemark(context: SuiteContext): Promise<TenantSystem> {
  const { own, target, admin } = await ownCluster(context, 'this suite reads the CPU time of the servers');
  // All clients share their sockets, as in an application server.
  const agent = agentOf(target, { keepAlive: true });
  context.closeLater(() => agent.destroy());
  const clientOf = (volume: string): HttpClient => new HttpClient({ ...target, volume }, agent);
  const nameOf = (tenant: number): string => `tenant-${String(tenant).padStart(6, '0')}`;
  await admin.json('POST', '/-/volumes', { name: TEMPLATE_VOLUME });
  await clientOf(TEMPLATE_VOLUME).batch(
    TEMPLATE.map((sql) => ({ sql, args: [] })),
    'write',
  );
  await inParallel(CLONES_AT_ONCE, 0, CUSTOMERS, async (tenant) => {
    if (tenant % 200 === 0) context.say(`${tenant} of ${CUSTOMERS} volumes…`);
    const name = nameOf(tenant);
    await admin.json('POST', '/-/clones', { source: TEMPLATE_VOLUME, name });
    await clientOf(name).run('UPDATE records_0 SET status = ? WHERE id = 0', [name]);
  });
  return {
    name: 'Tidemark',
    pids: [...own.storagePids, ...own.computePids],
    warmsEachClient: false,
    run: (kind, tenant) => clientOf(nameOf(tenant)).run(STATEMENTS[kind](''), [below(ROWS)]),
  };
}

async function postgres(context: SuiteContext): Promise<TenantSystem | null> {
  const way = context.peers === 'none' ? null : await postgresWay(context);
  if (way === null) return null;
  const clients = await Promise.all(Array.from({ length: CLIENTS }, () => way.connect()));
  for (const client of clients) context.closeLater(() => client.close());
  await inParallel(2, 0, CUSTOMERS, async (tenant) => {
    if (tenant % 200 === 0) context.say(`${tenant} of ${CUSTOMERS} schemas in PostgreSQL…`);
    // A connection keeps every statement that it has prepared, and checks them all at each change of a schema.
    const client = await way.connect();
    const statements = postgresTemplate(`tenant_${tenant}`).map((sql) => ({ sql, args: [] }));
    await client.batch(statements, 'write').finally(() => client.close());
  });
  return {
    name: way.name,
    pids: way.pids,
    warmsEachClient: true,
    run: (kind, tenant, client) => clients[client]!.run(STATEMENTS[kind](`tenant_${tenant}.`), [below(ROWS)]),
  };
}
