/**
 * Measures a global database whose two regions are a round trip of 80 ms apart: the first copy, the lag, switchovers
 * and promotions. Both clusters share this machine. Each promotion happens during a partition, in which the old
 * primary region goes on committing.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { GlobalStatus, Verified } from '../../../compute-node/features/global/api.ts';
import type { AdminDriver } from '../../drivers/admin.ts';
import type { WsTarget } from '../../drivers/ws.ts';
import { LongDistance } from './long-distance.ts';
import { importTable, TABLE } from '../../imported-table.ts';
import { COMMITS_PER_SECOND, measureLag, polling } from '../../lag.ts';
import { request } from '../../many-volumes.ts';
import { LIKE_UP, ownCluster } from '../../own-cluster.ts';
import { Pauses } from '../../pauses.ts';
import type { Suite, SuiteContext } from '../../suite.ts';
import { atMost } from '../../target.ts';
import { wsWay } from '../../ways/ws.ts';

const VOLUME = 'replicated';
const PATH = `/-/global/${VOLUME}`;
const FULL = { megabytes: 100, switchovers: 40, promotions: 6 };
const QUICK = { megabytes: 10, switchovers: 6, promotions: 2 };
const ROUND_TRIP_MS = 80;
const POLL_MS = 20;
const SETTLE_TIMEOUT_MS = 60_000;
const INSERT = `INSERT INTO ${TABLE} (v) VALUES ('during a partition')`;
const LAG = `lag at ${COMMITS_PER_SECOND} commits/s`;
const SWITCHOVER = 'pause in a switchover';
const PROMOTION = 'promotion, until the first commit';
const REJOINING = 'rejoining of the old primary region';

interface Region {
  readonly name: string;
  readonly target: WsTarget;
  readonly admin: AdminDriver;
}

export const regions: Suite = {
  name: 'regions',
  about: 'a distant second region: its first copy and its lag, switchovers, promotions and rejoining',
  takes: ['megabytes'],
  run: async (context) => {
    const form = context.isQuick ? QUICK : FULL;
    const megabytes = context.megabytes ?? form.megabytes;
    const [toUs, toEu] = [
      await LongDistance.start(ROUND_TRIP_MS / 2),
      await LongDistance.start(ROUND_TRIP_MS / 2),
    ];
    let primary = await startRegion(context, 'us', toUs, `eu=${toEu.url}`);
    let secondary = await startRegion(context, 'eu', toEu, `us=${toUs.url}`);
    await importTable(context, primary.target, megabytes);
    const pauses = new Pauses();
    await pauses.time('first copy', () => primary.admin.last(PATH, { to: secondary.name }));
    await Promise.all([primary.admin.settled(), secondary.admin.settled()]);
    const copy = wsWay({ ...secondary.target, query: 'tidemark-consistency=snapshot' });
    await measureLag(context, pauses, LAG, wsWay(primary.target), polling(copy.connect, POLL_MS));
    for (let left = form.switchovers; left > 0; left -= 1) {
      context.say(`${left} switchovers left…`);
      await pauses.during(SWITCHOVER, [primary.target, secondary.target], () =>
        primary.admin.last(`${PATH}/switchover`, { to: secondary.name }),
      );
      [primary, secondary] = [secondary, primary];
      await Promise.all([whenIn(primary, 'primary'), whenIn(secondary, 'secondary')]);
    }
    for (let left = form.promotions; left > 0; left -= 1) {
      context.say(`${left} promotions left…`);
      for (const network of [toUs, toEu]) network.cut();
      await request(primary.target, INSERT);
      [primary, secondary] = [secondary, primary];
      await pauses.time(PROMOTION, async () => {
        await primary.admin.last(`${PATH}/promote`, { allowDataLoss: true });
        await request(primary.target, INSERT);
      });
      for (const network of [toUs, toEu]) network.heal();
      await pauses.time(REJOINING, () => whenIn(secondary, 'secondary'));
    }
    const { differingPages } = await primary.admin.last<Verified>(`${PATH}/verify`, {});
    if (differingPages > 0) throw new Error(`${differingPages} pages differ between the regions`);
    return pauses.outcome(`Two regions with ${megabytes} MB`, [
      atMost(`${LAG}, p99`, 300, 'ms', pauses.p99Ms(LAG)),
      atMost(`${SWITCHOVER}, p99`, 1_000, 'ms', pauses.p99Ms(SWITCHOVER)),
      atMost(PROMOTION, 1_000, 'ms', pauses.medianMs(PROMOTION)),
      atMost(REJOINING, 5_000, 'ms', pauses.medianMs(REJOINING)),
    ]);
  },
};

/** The other region reaches this one through `network`. */
async function startRegion(
  context: SuiteContext,
  name: string,
  network: LongDistance,
  peer: string,
): Promise<Region> {
  context.closeLater(() => network.close());
  const options = { ...LIKE_UP, computeArgs: [`--region=${name}`, `--peer-region=${peer}`] };
  const { target, admin } = await ownCluster(context, 'this suite needs clusters of its own', options);
  network.ports = [Number(new URL(target.httpOrigin).port)];
  return { name, admin, target: { ...target, volume: VOLUME } };
}

/** Resolves once the region replicates in this role. */
async function whenIn({ name, admin }: Region, role: GlobalStatus['role']): Promise<void> {
  for (
    const untilMs = performance.now() + SETTLE_TIMEOUT_MS;
    performance.now() < untilMs;
    await sleep(POLL_MS)
  ) {
    const status = await admin.json<GlobalStatus>('GET', PATH).catch(() => null);
    if (status?.role === role && status.state === 'replicating') return;
  }
  throw new Error(`${name} has not become the ${role} region`);
}
