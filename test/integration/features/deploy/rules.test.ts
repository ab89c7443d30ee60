/** The rules of deployments, on compute nodes in this process, which can be stopped at any register write. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Registers } from '../../../../compute-node/cluster/io/registers.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { Side } from '../../../../src/register/deployment.ts';
import { eventually, until } from '../../../support/until.ts';
import {
  node,
  sweeper,
  USERS,
  useCluster,
  swapNodes,
  closeAll,
  closeBothSides,
  moveFrom,
  run,
  rows,
  create,
  follow,
  problems,
  undropped,
  namesOf,
} from './rules/cluster.ts';
import { oneDeploymentSuite } from './rules/one-deployment-suite.ts';
import { ownDeploymentsSuite } from './rules/own-deployments-suite.ts';

/**
 * After `left` more register writes or takeovers of one command, every further one fails, as if the process had
 * died. Those of background work fail then too, but are not counted.
 */
const fuse = vi.hoisted(() => ({
  left: Number.POSITIVE_INFINITY,
  error: (): Error => new Error(),
  isCounted: (): boolean => false,
  async pass<T>(write: () => Promise<T>): Promise<T> {
    if (fuse.left <= 0) throw fuse.error();
    if (!fuse.isCounted()) return write();
    fuse.left -= 1;
    const isLast = fuse.left === 0;
    const result = await write();
    if (isLast) throw fuse.error();
    return result;
  },
}));
fuse.error = () => new TidemarkError('NO_QUORUM', 'killed');

vi.mock('../../../../compute-node/log/take-over/io/run.ts', async (original) => {
  const real = await original<typeof import('../../../../compute-node/log/take-over/io/run.ts')>();
  const takeOverVolume: typeof real.takeOverVolume = (options) =>
    fuse.pass(() => real.takeOverVolume(options));
  return { ...real, takeOverVolume };
});

useCluster();

// This test goes first, because it sweeps all volumes after every kill.
it('loses no write when its compute node dies at any register write of a switch, a rollback, a finish or a create', async () => {
  onTestFinished(closeAll);
  const { change } = Registers.prototype;
  vi.spyOn(Registers.prototype, 'change').mockImplementation(function (this: Registers, ...args) {
    const isOfDeployment = /^(?:name|volume)\/|settings-/.test(args[0]);
    return isOfDeployment ? fuse.pass(() => change.apply(this, args)) : change.apply(this, args);
  });
  // A timer keeps the context of the command that started it, so each command has its own value.
  const commands = new AsyncLocalStorage<unknown>();
  let written = 0;
  const write = (): Promise<void> => run('kills', `INSERT INTO users (id) VALUES (${++written})`);
  /** Returns false if the work needs fewer writes. Afterwards the other node serves the volume. */
  const isKilled = async (writes: number, work: () => Promise<unknown>): Promise<boolean> => {
    await write();
    const command = Symbol();
    fuse.isCounted = () => commands.getStore() === command;
    fuse.left = writes;
    const failure = await commands.run(command, work).then(
      () => null,
      (error: unknown) => error,
    );
    const isDead = fuse.left <= 0;
    if (!isDead) expect(failure).toBeNull();
    fuse.left = 0;
    await closeBothSides(node, 'kills');
    fuse.left = Number.POSITIVE_INFINITY;
    await sweeper.sweep();
    swapNodes();
    await eventually(() => rows('kills', 'SELECT 1'));
    await write();
    expect(await rows('kills', 'SELECT count(*) FROM users')).toEqual([`${written}`]);
    return isDead;
  };
  const move = (from: Side) => moveFrom(from, 'kills');
  await create('kills', USERS, 'ALTER TABLE users ADD COLUMN x');
  await follow('kills');
  expect(await problems('kills')).toEqual([]);
  const kills = { blue: 0, green: 0 };
  for (const left = new Set(['blue', 'green']); left.size > 0;) {
    const { live } = await node.features.deploy.status('kills');
    if (!left.has(live)) await move(live);
    else if (!(await isKilled(++kills[live], () => move(live)))) left.delete(live);
    const { standby } = await node.features.deploy.status('kills');
    await until(async () => (await rows(standby, 'SELECT count(*) FROM users'))[0] === `${written}`);
    expect(await namesOf('kills')).toEqual(['kills', standby]);
  }
  expect(Math.min(kills.blue, kills.green)).toBeGreaterThan(10);
  expect(await problems('kills')).toEqual([]);
  for (let writes = 1; await isKilled(writes, () => node.features.deploy.finish('kills')); writes += 1) {
    await node.features.deploy.create('kills');
    expect(await namesOf('kills')).toEqual(['kills', 'kills-green']);
  }
  expect(await namesOf('kills')).toEqual(['kills']);
  const withHistory = await undropped('kills');
  expect(withHistory).toHaveLength(2);
  for (let writes = 1; await isKilled(writes, () => node.features.deploy.create('kills')); writes += 1) {
    // Only the last write leaves a deployment. Otherwise the next primary has dropped what existed of green.
    if (await node.features.deploy.status('kills').catch(() => null)) {
      expect(await namesOf('kills')).toEqual(['kills', 'kills-green']);
      await node.features.deploy.finish('kills');
    }
    expect(await undropped('kills')).toEqual(withHistory);
  }
}, 600_000);

describe('a switch', oneDeploymentSuite);
describe('a deployment', ownDeploymentsSuite);
