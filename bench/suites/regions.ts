/**
 * Measures a global database whose two regions are a round trip of 80 ms apart: the first copy, the lag, switchovers
 * and promotions. Both clusters share this machine.
 */
import { COMMITS_PER_SECOND, measureLag } from '../deploy/lag.ts';
import { MigratedVolume } from '../deploy/volume.ts';
import { command, requireEqual, startRegions } from '../global/regions.ts';
import { measurePromotions, measureSwitchovers } from '../global/role-changes.ts';
import { metric } from '../report.ts';
import type { Suite } from '../suite.ts';
import { atMost } from '../target.ts';

const VOLUME = 'replicated';
const FULL = { megabytes: 100, switchovers: 40, promotions: 6, lagMs: 20_000 };
const QUICK = { megabytes: 10, switchovers: 6, promotions: 2, lagMs: 4_000 };

export const regions: Suite = {
  name: 'regions',
  about: 'a distant second region: its first copy and its lag, switchovers, promotions and rejoining',
  takes: ['megabytes'],
  run: async (context) => {
    const { switchovers, promotions, lagMs, megabytes } = context.isQuick ? QUICK : FULL;
    const both = await startRegions(context, ['us', 'eu']);
    const [us, eu] = both;
    const volume = await MigratedVolume.import(
      context,
      { ...us.target, volume: VOLUME },
      context.megabytes ?? megabytes,
    );
    const startedMs = performance.now();
    await command(us, VOLUME, '', { to: eu.name });
    const copyMs = performance.now() - startedMs;
    await Promise.all([us.admin.settled(), eu.admin.settled()]);

    context.say('Measuring the lag…');
    const copy = { ...eu.target, volume: VOLUME, query: 'tidemark-consistency=snapshot' };
    const writtenMs = performance.now();
    const lag = await measureLag(volume, copy, lagMs);
    const perSecond = (COMMITS_PER_SECOND * lagMs) / (performance.now() - writtenMs);
    await requireEqual(us, VOLUME);
    const replication = { copyMs, perSecond, p50Ms: lag.percentileMs(0.5), p99Ms: lag.percentileMs(0.99) };
    context.found({
      tables: [
        {
          title: `Replication of ${volume.megabytes} MB, with ${metric(COMMITS_PER_SECOND)} commits/s offered`,
          head: ['first copy, ms', 'commits/s', 'lag, p50 ms', 'p99 ms'],
          rows: [Object.values(replication).map(metric)],
          note: "The lag lasts from a commit's acknowledgement until a client of the other region has read it.",
        },
      ],
      targets: [atMost('lag, p99', 300, 'ms', replication.p99Ms)],
      results: { replication },
    });
    context.found(await measureSwitchovers(context, both, volume, switchovers));
    return measurePromotions(context, both, volume, promotions);
  },
};
