import { expect, it } from 'vitest';
import { Insights } from '../../../../compute-node/features/insights/insights.ts';
import { NODE_FEATURES } from '../../../../compute-node/features/node-list.ts';
import { VolumeSeries } from '../../../../compute-node/monitoring/volume-series.ts';
import type { ComputeNode } from '../../../../compute-node/node.ts';
import { metricsText } from '../../../../compute-node/server/metrics.ts';
import { type OpenedVolume, VolumeRegistry } from '../../../../compute-node/volumes/registry.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

/** Every volume is open, has many pins, a lagging backup and a secondary region. The last one is the worst. */
async function seriesWith(count: number): Promise<readonly string[]> {
  const close = async () => {};
  const open = async (name: string) => {
    const log = {
      volume: name,
      obstacle: null,
      status: () => ({ nodes: [{ nodeId: 'n', az: 'a' }] }),
      close,
    };
    const engine = { status: () => ({ commits: 1, pageCache: { bytes: 1 } }), close };
    return { name, log, engine } as unknown as OpenedVolume;
  };
  const registry = new VolumeRegistry({ maxOpenVolumes: count, logger: silentLogger, open });
  const series = new VolumeSeries(registry, new ManualClock(), 8);
  const names = Array.from({ length: count }, (_, i) => `v${i}`);
  await Promise.all(names.map((name) => registry.get(name)));
  const lagging = names.map((name, lagMs) => ({ log: { name }, lagMs }));
  const parts: Record<string | symbol, unknown> = {
    appendsSent: 0,
    unforgottenVolumes: 0,
    monitor: { series },
    clock: { offsets: [] },
    timelines: { pinSpace: { uses: names.map((name, i) => ({ name, ratio: i / count })) } },
    features: {
      insights: new Insights({ nowMs: () => 0 } as ConstructorParameters<typeof Insights>[0]),
      balance: { status: {} },
      backup: { volumes: { lagging, of: (name: string) => lagging[names.indexOf(name)] } },
      global: {
        held: names.map((name, lagMs) => ({
          name,
          lagMs,
          region: 'eu',
          otherRegion: 'us',
          state: 'replicating',
          secondaries: [{ region: 'eu', state: 'replicating', lagMs }],
        })),
      },
    },
  };
  const node = new Proxy(parts, { get: (_, part) => parts[part] ?? {} }) as unknown as ComputeNode;
  return metricsText(NODE_FEATURES, node, { streams: 0, webSockets: 0 }, null, null).split('\n');
}

it('has as many series with 500 volumes as with 50, and keeps those of the worst', async () => {
  const many = await seriesWith(500);
  expect(many.length).toBe((await seriesWith(50)).length);
  for (const metric of ['pin_space_used_ratio', 'backup_lag_seconds', 'global_lag_seconds'])
    expect(many.join()).toContain(`${metric}{volume="v499"`);
});
