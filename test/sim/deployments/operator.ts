/**
 * The operators of a deployment. One takes it from `create` through switches and rollbacks to `finish`, again and
 * again. Each of the others repeats one action that interferes with that.
 *
 * They check these rules:
 * 1. An acknowledged change of the history window holds on whichever side is live.
 * 2. A drop and a `create` of the same volume do not both succeed.
 */
import type { NodeParts } from '../../../compute-node/assembly.ts';
import type { NamedVolume } from '../../../compute-node/cluster/io/directory.ts';
import { pause } from '../../../compute-node/cluster/io/pause.ts';
import type { Deployments } from '../../../compute-node/features/deploy/deployments.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import { UNOBSERVED } from '../regions/operator.ts';
import { VOLUME } from '../regions/region.ts';
import { requestAtPrimary } from '../regions/transport.ts';
import type { SimProcess } from '../world/process.ts';
import type { Chance } from '../world/random.ts';
import type { Clients } from './clients.ts';
import type { Sides, SidesWatcher } from './sides.ts';

/**
 * - failover: a planned failover.
 * - restart: a compute node hands its volumes over, stops and starts.
 * - cleanup: the drop of a clone goes on to clean up its parent, of which it has an old record.
 * - window: a change of the history window.
 * - drop: a drop races with the `create` of another volume's deployment.
 */
export const ACTIONS = ['failover', 'restart', 'backtrack', 'cleanup', 'window', 'drop'] as const;
export type Action = (typeof ACTIONS)[number];

export interface OperatorShape {
  readonly actions: readonly Action[];
  /** The probability that the next command for a deployment that follows is `finish`. */
  readonly finishes: number;
}

export interface OperatorParts extends OperatorShape {
  readonly process: SimProcess;
  readonly sides: Sides;
  readonly clients: Clients;
  readonly count: (what: string) => void;
}

export const WINDOW_MS = 600_000;
const COMMAND_TIMEOUT_MS = 30_000;
const PATIENCE_MS = [100, 1_000, 2_000];
/** The longest pause before each repetition of an action. */
const PAUSES_MS: Readonly<Record<Action, number>> = {
  failover: 1_500,
  restart: 4_000,
  backtrack: 1_000,
  cleanup: 200,
  window: 300,
  drop: 1_500,
};

export class Operator implements SidesWatcher {
  /** The number of commands that have not ended. */
  running = 0;
  readonly #parts: OperatorParts;
  readonly #chance: Chance;
  /** Every side under every name that it has had. */
  readonly #records = new Map<string, NamedVolume>();
  #acknowledgedWindowMs = WINDOW_MS;
  #lastWindowMs = WINDOW_MS;
  /** The windows of changes that are running or have failed. They may take effect at any time. */
  readonly #possibleWindows = new Set<number>();
  #races = 0;
  #isStopped = false;

  constructor(parts: OperatorParts) {
    this.#parts = parts;
    this.#chance = parts.process.world.chance('operator of a deployment');
    parts.sides.watchers.push(this);
  }

  start(): void {
    const { process, actions } = this.#parts;
    // This operator often gives the next command before the previous one has ended.
    void this.#repeat(300, () =>
      Promise.race([this.#advance(), pause(process, this.#chance.pick(PATIENCE_MS))]),
    );
    for (const action of actions) void this.#repeat(PAUSES_MS[action], () => this.#act(action));
  }

  stop(): void {
    this.#isStopped = true;
  }

  onPromoted(volume: VolumeId): void {
    this.#checkWindow(volume);
  }

  /** Returns false if the command failed. */
  command(what: string, act: (deployments: Deployments) => Promise<unknown>): Promise<boolean> {
    return this.#send(what, ({ features }) => act(features.deploy));
  }

  async #repeat(pauseMs: number, act: () => Promise<unknown>): Promise<void> {
    for (;;) {
      await pause(this.#parts.process, this.#chance.next() * pauseMs);
      if (this.#isStopped) return;
      await act();
    }
  }

  #advance(): Promise<boolean> {
    const { member } = this.#parts.sides;
    if (member === null) return this.command('create', (all) => all.create(VOLUME));
    if (member.rules === null)
      return this.command('follow', (all) =>
        all.follow(VOLUME, { maps: {}, mapsBack: {}, own: [] }, UNOBSERVED),
      );
    if (member.verification === null) return this.command('verify', (all) => all.verify(VOLUME, UNOBSERVED));
    if (this.#chance.chance(this.#parts.finishes)) return this.command('finish', (all) => all.finish(VOLUME));
    return member.side === 'blue'
      ? this.command('switch', (all) => all.switch(VOLUME, UNOBSERVED))
      : this.command('rollback', (all) => all.rollback(VOLUME, false, UNOBSERVED));
  }

  async #act(action: Action): Promise<unknown> {
    switch (action) {
      case 'failover':
        return this.#send(action, ({ failovers }) => failovers.move(VOLUME, null));
      case 'restart':
        return this.#restart();
      case 'backtrack': {
        const lsn = this.#parts.clients.lsns.at(-this.#chance.integer(1, 6));
        if (lsn === undefined) return null;
        return this.#send(action, ({ timelines }) => timelines.backtrack(VOLUME, { kind: 'lsn', lsn }));
      }
      case 'cleanup':
        return this.#send(action, (node) => this.#cleanUp(node));
      case 'window':
        return this.#changeWindow();
      case 'drop':
        return this.#raceDrop();
    }
  }

  async #restart(): Promise<void> {
    const compute = this.#anyCompute();
    if (!(await this.#send('leave', (node) => node.leave(), compute))) return;
    compute.kill();
    await pause(this.#parts.process, 100);
    compute.start();
  }

  /** Acts as the last step of `Drops.clearAway` does, with a record that may have been read long ago. */
  async #cleanUp({ context: { directory }, timelines }: NodeParts): Promise<void> {
    for (const name of [VOLUME, `${VOLUME}-green`, `${VOLUME}-old`]) {
      const named = this.#parts.sides.volumeNamed(name) === null ? null : await directory.lookup(name);
      if (named !== null) this.#records.set(`${name} ${named.volume}`, named);
    }
    const record = this.#chance.pick([...this.#records.values()]);
    if ((await directory.lookup(record.name))?.volume !== record.volume) await timelines.giveUp(record);
  }

  async #changeWindow(): Promise<void> {
    this.#lastWindowMs += 1;
    const windowMs = this.#lastWindowMs;
    this.#possibleWindows.add(windowMs);
    if (!(await this.#send('window', ({ timelines }) => timelines.setWindow(VOLUME, windowMs)))) return;
    this.#possibleWindows.delete(windowMs);
    this.#acknowledgedWindowMs = windowMs;
    const { writable } = this.#parts.sides;
    if (writable !== null) this.#checkWindow(writable);
  }

  #checkWindow(volume: VolumeId): void {
    const { chosen, world } = this.#parts.sides.cluster;
    const windowMs = chosen.retentionOf(volume)?.windowMs ?? 0;
    if (windowMs !== this.#acknowledgedWindowMs && !this.#possibleWindows.has(windowMs))
      world.violate('setting', `${volume} has the window ${windowMs}, not ${this.#acknowledgedWindowMs}`);
  }

  async #raceDrop(): Promise<void> {
    const { process } = this.#parts;
    this.#races += 1;
    const name = `raced-${this.#races}`;
    if (!(await this.#send('create a volume', ({ catalog }) => catalog.create(name)))) return;
    const [isCreated, isDropped] = await Promise.all([
      this.command('create beside a drop', (all) => all.create(name)),
      pause(process, this.#chance.next() * 30).then(() =>
        this.#send('drop', ({ timelines }) => timelines.drop(name, { force: true })),
      ),
    ]);
    if (isCreated && isDropped) process.world.violate('dropped', `'${name}' was dropped with a deployment`);
    if (isCreated) await this.command('finish beside a drop', (all) => all.finish(name));
    if (!isDropped) await this.#send('late drop', ({ timelines }) => timelines.drop(name, { force: true }));
  }

  #anyCompute(): SimComputeNode {
    return this.#chance.pick(this.#parts.sides.cluster.computes);
  }

  async #send(
    what: string,
    act: (node: NodeParts) => Promise<unknown>,
    compute = this.#anyCompute(),
  ): Promise<boolean> {
    const { process, sides, count } = this.#parts;
    const note = (text: string): void =>
      process.world.note('operator', () => `${what} at ${compute.computeId} ${text}`);
    note('begins');
    this.running += 1;
    try {
      const caller = { process, region: sides, compute, timeoutMs: COMMAND_TIMEOUT_MS };
      await requestAtPrimary(caller, async (primary) => act(await primary.parts()));
      note('succeeds');
      count(`done ${what}`);
      return true;
    } catch (error) {
      note(`fails: ${(error as Error).message}`);
      return false;
    } finally {
      this.running -= 1;
    }
  }
}
