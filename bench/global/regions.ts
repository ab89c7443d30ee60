/** Clusters with a long round trip between them, and the commands of their global volumes. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { GlobalStatus, Verified } from '../../compute-node/features/global/api.ts';
import type { AdminDriver } from '../drivers/admin.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { LIKE_UP, ownCluster } from '../own-cluster.ts';
import type { SuiteContext } from '../suite.ts';
import { LongDistance } from './long-distance.ts';

const ROUND_TRIP_MS = 80;
const POLL_MS = 20;
const SETTLE_TIMEOUT_MS = 60_000;

export interface Region {
  readonly name: string;
  readonly target: WsTarget;
  readonly admin: AdminDriver;
  /** The network into the region. */
  readonly network: LongDistance;
}

export async function startRegions<const Names extends readonly string[]>(
  context: SuiteContext,
  names: Names,
): Promise<{ readonly [Index in keyof Names]: Region }> {
  const places = await Promise.all(
    names.map(async (name) => ({ name, network: await LongDistance.start(ROUND_TRIP_MS / 2) })),
  );
  for (const { network } of places) context.closeLater(() => network.close());
  const regions: Region[] = [];
  for (const { name, network } of places) {
    const peers = places
      .filter((peer) => peer.name !== name)
      .map((peer) => `${peer.name}=${peer.network.url}`);
    const { target, admin } = await ownCluster(context, 'this suite needs clusters of its own', {
      ...LIKE_UP,
      computeArgs: [`--region=${name}`, `--peer-region=${peers.join()}`],
    });
    network.ports = [Number(new URL(target.httpOrigin).port)];
    regions.push({ name, target, admin, network });
  }
  return regions as { [Index in keyof Names]: Region };
}

/** Returns the last line of the response. */
export async function command<T>(
  { admin }: Region,
  volume: string,
  path: string,
  body: object = {},
): Promise<T> {
  return (await admin.events<T>(`/-/global/${volume}${path}`, body)).at(-1) as T;
}

/** Resolves once the region replicates in this role. */
export async function whenIn(
  region: Region,
  volume: string,
  role: GlobalStatus['role'],
): Promise<GlobalStatus> {
  for (
    const untilMs = performance.now() + SETTLE_TIMEOUT_MS;
    performance.now() < untilMs;
    await sleep(POLL_MS)
  ) {
    const status = await region.admin.json<GlobalStatus>('GET', `/-/global/${volume}`).catch(() => null);
    if (status?.role === role && status.state === 'replicating') return status;
  }
  throw new Error(`${volume} has not become the ${role} in ${region.name}`);
}

export async function requireEqual(region: Region, volume: string): Promise<void> {
  const { differingPages } = await command<Verified>(region, volume, '/verify');
  if (differingPages > 0) throw new Error(`${differingPages} pages of ${volume} differ between the regions`);
}
