/** Pages of the status and the topology, from a synthetic listing. */
import { expect, it } from 'vitest';
import { backupReport } from '../../../../compute-node/features/backup/cluster-status.ts';
import { statusOfClosed } from '../../../../compute-node/features/backup/status.ts';
import type { GlobalStatus } from '../../../../compute-node/features/global/api.ts';
import { regionsReporter } from '../../../../compute-node/features/global/reporter.ts';
import { concernsOfLogs } from '../../../../compute-node/monitoring/concerns.ts';
import { readStatusPage, type StatusSources } from '../../../../compute-node/monitoring/status-page.ts';
import { narrowingBy } from '../../../../compute-node/monitoring/status-reporter.ts';
import { joinedPage, ownPage, type TopologyNode } from '../../../../compute-node/monitoring/topology.ts';
import type { VolumeSummary } from '../../../../compute-node/timelines/listing/volume-list.ts';
import type { OpenedVolume } from '../../../../compute-node/volumes/registry.ts';
import { type PageRequest, readPageRequest } from '../../../../src/access/paging.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { NO_LSN } from '../../../../src/log/lsn.ts';
import type { StatusRequest } from '../../../../src/messages/status.ts';

const requestOf = (query: string): PageRequest =>
  readPageRequest(new URLSearchParams(query), { orders: ['urgency'] })!;
const nodeWith = (names: string, role: 'holder' | 'follower' = 'holder'): TopologyNode => ({
  ...{ computeId: names, url: '', label: null, reachable: true },
  volumes: [...names].map((name) => ({ name, role, vdl: NO_LSN })),
});

const openedWith = (name: string, log: object) =>
  ({ name, log: { writable: true, past: { lastCommitMicros: 0 }, ...log } }) as unknown as OpenedVolume;

const STORED: Record<string, Partial<VolumeSummary>> = {
  v1: { blockWrites: true, blockReason: 'unpaid' },
  v2: { storageBytes: 90 },
  v9: { storageBytes: 89, deleteProtection: true },
};
const ALL = Array.from(
  { length: 10_000 },
  (_, i) =>
    ({
      name: `v${i}`,
      volume: `id${i}`,
      storageBytes: 1,
      maxBytes: 100,
      ...STORED[`v${i}`],
    }) as VolumeSummary,
);

async function statusOf(query: string, { isAttention = true, isDown = false } = {}) {
  const calls: StatusRequest[] = [];
  const call = async (_: string, request: StatusRequest) => {
    if (isDown) throw new TidemarkError('UNAVAILABLE', 'down');
    calls.push(request);
    const segments = [{ volume: 'id3', pg: 0, hydrated: true, quarantined: true }];
    return {
      refusal: null,
      segments: segments.filter(({ volume }) => request.onlyVolumes?.some((id) => id === volume) ?? true),
    };
  };
  const list = () => (isDown ? new Promise<never>(() => {}) : Promise.resolve(ALL));
  const nodes = [...'abcdef'].map((nodeId) => ({ nodeId }));
  const elsewhere = {
    ...nodeWith(''),
    concerns: concernsOfLogs(
      [openedWith('v7', { writable: false, status: () => ({ obstacle: { why: 'the disks are full' } }) })],
      0,
    ),
    global: [
      { name: 'v6', secondaries: [{ region: 'eu', state: 'disconnected' }] } as unknown as GlobalStatus,
    ],
  };
  const volumes = [
    { ...statusOfClosed('v4', 'complete'), lagMs: 60_000 },
    { ...statusOfClosed('v8', 'complete'), lagMs: 59_000 },
    statusOfClosed('v5', 'failing', null, new TidemarkError('UNAVAILABLE', 'no store')),
  ];
  const backups = { url: '', keepMs: 0, clusterId: 'c', masterKey: null, volumes };
  const sources = {
    directory: {
      cluster: { nodes },
      metadata: { members: [...'abcdef'] },
      list,
      settings: { listed: () => ({}) },
      level: { reportBy: () => ({}) },
    },
    clients: { get: () => ({ call }) },
    volumes: { opened: () => [{ name: 'v7', log: { volume: 'id7' } }], stateOf: () => ({ volume: null }) },
    topology: async () => ({ nodes: [elsewhere] }),
    reporters: [regionsReporter({} as never), { volumesReport: async () => backupReport(backups) }],
    deadlines: { factor: 1 },
    timers: { after: () => ({ cancel() {} }) },
  } as unknown as StatusSources;
  return {
    calls,
    ...(await readStatusPage(sources, {
      request: requestOf(query),
      isAttention,
      describeAll: list,
    })),
  };
}

it('lists only what needs attention, the most urgent first', async () => {
  const { attention, total } = await statusOf('order=urgency');
  expect(attention?.concerns.map(({ name, kind, text }) => `${name} ${kind}: ${text}`)).toEqual([
    'v5 failing: its backup is failing: no store',
    'v7 failing: writes cannot begin: the disks are full',
    'v2 nearly-full: it uses 90 B of its maximum size of 100 B',
    'v3 unhealthy: its segment of PG 0 on a is quarantined',
    'v6 unhealthy: region eu is disconnected',
    'v4 behind: its backup is 60 s behind',
    'v1 blocked: writes blocked (unpaid)',
  ]);
  expect([total, attention?.volumes, attention?.counts.unhealthy]).toEqual([7, 10_000, 2]);
});

it('asks each storage node only for its totals and the segments of the page', async () => {
  const { calls, nodes } = await statusOf('limit=2', { isAttention: false });
  expect(calls.map(({ onlyTotals, onlyVolumes }) => onlyTotals ?? onlyVolumes)).toEqual([
    ...Array(6).fill(true),
    ...Array(6).fill(['id0', 'id1']),
  ]);
  expect(nodes[0]?.status?.segments).toEqual([]);
  expect((await statusOf('pattern=none')).calls).toHaveLength(6);
});

it('does not wait for the listing without a quorum', async () => {
  expect(await statusOf('limit=5', { isDown: true })).toMatchObject({
    isComplete: false,
    volumes: [{ name: 'v7' }],
  });
});

it('joins the pages of compute nodes, of which one sends all its volumes', () => {
  const pages: string[] = [];
  for (let after: string | null | undefined = ''; after != null;) {
    const request = requestOf(`limit=2&after=${after}`);
    const own = [nodeWith('gfea'), nodeWith('ac', 'follower')].map((node) => ({
      ...node,
      ...ownPage(node, request, narrowingBy([])),
    }));
    const { nodes, next, total } = joinedPage([...own, nodeWith('dcb')], request, narrowingBy([]));
    expect(total).toBe(9);
    pages.push(nodes.map(({ volumes }) => volumes.map(({ name }) => name).join('')).join());
    after = next;
  }
  expect(pages).toEqual(['a,a,b', ',c,dc', 'fe,,', 'g,,']);
});

it('reads the status of only those logs that may have a concern', () => {
  const opened = [
    openedWith('healthy', { status: () => expect.unreachable() }),
    openedWith('closing', { writable: false, status: () => ({ obstacle: null }) }),
    openedWith('ahead', {
      past: { lastCommitMicros: 3_600e6 },
      status: () => ({ obstacle: null, stampsAheadMs: 3_600e3 }),
    }),
  ];
  expect(concernsOfLogs(opened, 0)).toMatchObject([{ name: 'ahead', kind: 'unhealthy' }]);
});
