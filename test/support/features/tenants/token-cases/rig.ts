/** Two compute nodes on storage in memory. Their caches and token checks see time pass only when a case says so. */
import { setImmediate } from 'node:timers/promises';
import { openDirectory } from '../../../../../compute-node/cluster/io/directory.ts';
import { NO_REGIONS } from '../../../../../compute-node/features/global/link/context.ts';
import { regionsAuthority } from '../../../../../compute-node/features/global/tenant/authority.ts';
import { BoundTokens } from '../../../../../compute-node/rights/tokens/bound-tokens.ts';
import type { Binding } from '../../../../../src/access/binding.ts';
import type { TidemarkError } from '../../../../../src/base/errors.ts';
import { ManualClock } from '../../../manual-clock.ts';
import { ManualTimers } from '../../../manual-timers.ts';
import { closeLater, common, computeNode } from '../../global/memory-regions.ts';
import { when } from '../../global/region-cases/steps.ts';
import { TEST_NODES } from '../../../storage/storage-cluster.ts';
import { MemoryTransport } from '../../../log/writer-memory-transport.ts';

export function manualTime() {
  const clock = new ManualClock();
  const alarms = new ManualTimers();
  const ticks = new Set<() => void>();
  const every = (_ms: number, tick: () => void) => {
    ticks.add(tick);
    return { cancel: () => void ticks.delete(tick) };
  };
  const timers = { ...common.timers, after: alarms.after.bind(alarms), every };
  /** Every interval fires once for each step, as after a stall. */
  const pass = async (ms: number, steps = 1): Promise<void> => {
    for (let step = 0; step < steps; step += 1) {
      clock.advance(ms);
      for (const tick of [...ticks]) tick();
      await alarms.pass(ms);
    }
  };
  /** Commits a revocation, whose wait then lasts until time passes. */
  const beginRevoking = async (tokens: BoundTokens) => {
    const { pending } = alarms;
    const state = { hasReturned: false };
    void tokens.revoke('main').then(() => Object.assign(state, { hasReturned: true }));
    await when(async () => alarms.pending > pending || state.hasReturned);
    return state;
  };
  return { clock, timers, ticks, pass, beginRevoking };
}

/** `here` has issued a token for `main`, and `there` has a fresh cache from before that. */
export async function twoNodes() {
  const transport = new MemoryTransport();
  const time = manualTime();
  const start = async (computeId: string) => {
    const { clock, timers } = time;
    const settings = { defaultPgPages: 100 };
    const directory = await openDirectory({
      ...common,
      clock,
      clients: transport.clients,
      nodes: TEST_NODES,
      settings,
    });
    const node = computeNode(transport, directory, computeId, NO_REGIONS);
    return {
      ...node,
      directory,
      tokens: new BoundTokens({ ...node.context, authority: regionsAuthority(node.context), clock, timers }),
    };
  };
  const [here, there] = [await start('here'), await start('there')];
  closeLater(async () => {
    await Promise.all([here.close(), there.close()]);
    for (const part of [here.directory, there.directory, transport]) part.close();
  });
  const first = await here.directory.createVolume('main');
  await there.directory.tenants.refresh();
  const binding = await here.tokens.bind('main');
  /** Gives the name to a new tenant, without a fence, as an interrupted drop of release 0.6.0 can. */
  const recreate = async () => {
    await here.directory.takeName(first);
    return (await here.directory.createVolume('main')).volume;
  };
  return { ...time, here, there, binding, tenant: first.volume, recreate };
}

/** Returns `ok` or the error's code. */
export async function outcomeOf(work: () => unknown): Promise<string> {
  try {
    await work();
    return 'ok';
  } catch (error) {
    return (error as TidemarkError).code ?? String(error);
  }
}

export const verdictOf = (tokens: BoundTokens, binding: Binding) => outcomeOf(() => tokens.check(binding));

/** Returns a list that receives the code with which the watch ends. */
export async function watched(tokens: BoundTokens, binding: Binding): Promise<string[]> {
  const ends: string[] = [];
  tokens.watch(binding, await tokens.check(binding), (error) => ends.push((error as TidemarkError).code));
  await setImmediate();
  return ends;
}
