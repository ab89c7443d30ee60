/** Kills a compute node after each register write of a switch and a rollback, and counts the lost writes. */
import { otherSide, type Side } from '../../src/register/deployment.ts';
import { formatNodeList } from '../../src/register/node-list.ts';
import { startChild } from '../children/child.ts';
import type { SwitchOrder, SwitchReport } from '../children/switching-compute.ts';
import type { OwnCluster, SuiteContext, SuiteOutcome } from '../suite.ts';
import { ADD_COLUMN, type MigratedVolume } from './volume.ts';

/** With --quick, the process dies only after every seventh write. */
const QUICK_STRIDE = 7;
/** Each process inserts ids from a range of this size. */
const IDS_PER_PROCESS = 1_000_000;

export async function measureKills(
  context: SuiteContext,
  own: OwnCluster,
  volume: MigratedVolume,
): Promise<SuiteOutcome> {
  await volume.deploy(ADD_COLUMN);
  await volume.verify();
  const nodes = formatNodeList(own.nodes);
  const acknowledged: number[] = [];
  const tally = { blue: { kills: 0, completed: 0 }, green: { kills: 0, completed: 0 } };
  let lost = 0;
  for (const left = new Set<Side>(['blue', 'green']); left.size > 0; ) {
    const { live } = await volume.status();
    if (!left.has(live)) {
      await volume.moveTo(otherSide(live));
      continue;
    }
    const writes = 1 + tally[live].kills * (context.isQuick ? QUICK_STRIDE : 1);
    context.say(`Killing a ${live === 'blue' ? 'switch' : 'rollback'} after register write ${writes}…`);
    const child = await startChild<{ readonly computeId: string }>('children/switching-compute', [nodes]);
    context.closeLater(() => child.stop());
    await volume.failOver(child.ready.computeId);
    const firstId = volume.lastId + 1;
    volume.lastId += IDS_PER_PROCESS;
    const order: SwitchOrder = { name: volume.target.volume, live, writes, firstId };
    const report = await child.ask<SwitchReport>(order);
    await child.stop();
    acknowledged.push(...report.acknowledged);
    // This request makes the surviving compute node complete the switch or give it up.
    lost = Math.max(lost, await volume.countLost(acknowledged));
    if (report.hasFinished) left.delete(live);
    else {
      tally[live].kills += 1;
      if ((await volume.status()).live !== live) tally[live].completed += 1;
    }
  }
  await volume.verify();
  const row = (what: string, { kills, completed }: (typeof tally)[Side]): string[] =>
    [what, kills, kills - completed, completed].map(String);
  return {
    tables: [
      {
        title: 'SIGKILL after a register write',
        head: ['during a', 'kills', 'given up by the next primary', 'completed by it'],
        rows: [row('switch', tally.blue), row('rollback', tally.green)],
        note: `${acknowledged.length} writes were acknowledged, and ${lost} of them are missing.`,
      },
    ],
    targets: [
      {
        name: `lost writes with a kill at every ${context.isQuick ? 'seventh ' : ''}register write`,
        wanted: 0,
        is: 'at-most',
        unit: '',
        found: lost,
      },
    ],
    results: { kills: { ...tally, lost, acknowledged: acknowledged.length } },
  };
}
