import { expect, it } from 'vitest';
import {
  PlannedFailovers,
  type PlannedFailoversOptions,
} from '../../../../../compute-node/volumes/routing/planned-failovers.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';

it('does not report a failover to one node as a failover to another', async () => {
  let primary = 'a';
  const get = async (): Promise<void> => {
    if (primary !== 'a') throw new TidemarkError('VOLUME_HELD', `held by ${primary}`);
  };
  // As in HandOvers, a call joins the failover that is under way.
  let underWay: Promise<void> | undefined;
  const handOver = (_: string, next: { computeId: string }): Promise<void> => {
    underWay ??= new Promise(setImmediate).then(() => {
      primary = next.computeId;
    });
    return underWay;
  };
  const others = async () => ['b', 'c'].map((life) => ({ life, url: `http://${life}` }));
  const options = { volumes: { get }, computeNodes: { others }, handOvers: { handOver } };
  const failovers = new PlannedFailovers(options as unknown as PlannedFailoversOptions);
  expect(await Promise.allSettled([failovers.move('main', 'b'), failovers.move('main', 'c')])).toMatchObject([
    { value: { to: 'b' } },
    { reason: { code: 'VOLUME_HELD' } },
  ]);
});
