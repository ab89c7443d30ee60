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
  // As in OutgoingFailovers, a call joins the failover that is in progress.
  let inFlight: Promise<void> | undefined;
  const failOver = (_: string, next: { computeId: string }): Promise<void> => {
    inFlight ??= new Promise(setImmediate).then(() => {
      primary = next.computeId;
    });
    return inFlight;
  };
  const others = async () => ['b', 'c'].map((incarnation) => ({ incarnation, url: `http://${incarnation}` }));
  const options = { volumes: { get }, computeNodes: { others }, outgoingFailovers: { failOver } };
  const failovers = new PlannedFailovers(options as unknown as PlannedFailoversOptions);
  expect(await Promise.allSettled([failovers.move('main', 'b'), failovers.move('main', 'c')])).toMatchObject([
    { value: { to: 'b' } },
    { reason: { code: 'VOLUME_HELD' } },
  ]);
});
