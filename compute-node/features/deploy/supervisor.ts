/**
 * Runs the deployments whose live volume is open on this node. Whenever such a volume is opened or closed, it
 * does what the volume's mode calls for: start or stop the follow loop, give up or complete a switch, or finish.
 */
import { doubled } from '../../../src/base/backoff.ts';
import { Deposed } from '../../../src/base/deposed.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import {
  deploymentOf,
  type LiveMember,
  namingOf,
  STANDBY_SUFFIXES,
} from '../../../src/register/deployment.ts';
import { KeyedMutex } from '../../cluster/io/keyed-mutex.ts';
import type { VolumeWatcher } from '../../volumes/opener.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import type { DeployContext } from './context.ts';
import { finish } from './finish.ts';
import { FollowLoop } from './follow-loop.ts';
import { demotePredecessor, liveOf } from './members.ts';
import { giveUp, completeSwitch } from './switch.ts';

const RETRY_MS = 250;

export class Supervisor implements VolumeWatcher {
  readonly #context: DeployContext;
  readonly #mutex = new KeyedMutex();
  readonly #loops = new Map<string, FollowLoop>();
  /** The loops that do not rest, the least recently used first. */
  readonly #working = new Set<FollowLoop>();
  readonly #ended = new WeakSet<OpenedVolume>();
  readonly #watched = new WeakSet<OpenedVolume>();
  #isStopped = false;

  constructor(context: DeployContext) {
    this.#context = context;
    context.volumes.watch(this);
  }

  wrap(opened: OpenedVolume): OpenedVolume {
    const member = deploymentOf(opened.mode);
    if (member?.role !== 'draft' || member.writes === undefined) return opened;
    return this.#context.sql.recordingWrites?.(this.#context.modes, opened) ?? opened;
  }

  onMode(opened: OpenedVolume): void {
    // The name was looked up before a switch. Serving it now would mix up the two volumes' clients.
    if ((namingOf(opened.mode)?.name ?? opened.name) !== opened.name)
      throw new Deposed('renamed', `the name '${opened.name}' has moved to another volume`, {
        nextStep: 'Retry the request.',
      });
    if (liveOf(opened) !== null) this.#settleSoon(opened.name, 0);
  }

  needs(name: string): boolean {
    return [...this.#working].some(({ live, standbyName }) => live.name === name || standbyName === name);
  }

  get loops(): readonly FollowLoop[] {
    return [...this.#loops.values()];
  }

  followLoopOf(name: string): FollowLoop | null {
    return this.#loops.get(name) ?? null;
  }

  /** Runs `work` while nothing else changes the deployment on this node. Neither side is closed as idle meanwhile. */
  exclusively<T>(name: string, work: () => Promise<T>): Promise<T> {
    const { volumes } = this.#context;
    const withSidesOpen = ['', ...STANDBY_SUFFIXES].reduce<() => Promise<T>>(
      (inner, suffix) => () => volumes.keepOpen(name + suffix, inner),
      work,
    );
    return this.#mutex.take(name, withSidesOpen);
  }

  /**
   * Completes or undoes any unfinished creation, switch or finish, and then starts or stops the follow loop. Call
   * it within `exclusively`.
   */
  async settle(name: string): Promise<void> {
    const context = this.#context;
    for (;;) {
      const live = this.#isStopped ? null : await context.volumes.current(name);
      const member = live === null || this.#ended.has(live) ? null : liveOf(live);
      if (live === null || member === null || member.phase === 'migrating') return this.stopFollowing(name);
      if (member.phase === 'following') return this.#follow(live, member);
      if (member.phase === 'switching') {
        // The switch ran on the volume's previous primary, or has failed here.
        await giveUp(context, live);
        continue;
      }
      await this.stopFollowing(name);
      await (member.phase === 'decided' ? completeSwitch(context, live) : finish(context, live));
    }
  }

  async stopFollowing(name: string): Promise<void> {
    const loop = this.#loops.get(name);
    this.#loops.delete(name);
    await loop?.stop();
  }

  /** Must be called before the volumes are closed or moved. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all([...this.#loops.keys()].map((name) => this.stopFollowing(name)));
    await this.#mutex.settled();
  }

  /** Settles in the background, and retries until that succeeds or the volume is closed here. */
  settleLater(name: string): void {
    this.#settleSoon(name, RETRY_MS);
  }

  async #follow(live: OpenedVolume, member: LiveMember): Promise<void> {
    const { name } = live;
    if (!this.#watched.has(live)) {
      if (member.hasSwitched) await demotePredecessor(this.#context, live);
      this.#watched.add(live);
      live.log.onEnded(() => {
        this.#ended.add(live);
        this.#settleSoon(name, 0);
      });
    }
    if (this.#loops.get(name)?.live === live) return;
    await this.stopFollowing(name);
    const canFollow = member.side === 'blue' || member.rules?.rollbackObstacle === null;
    if (canFollow && !this.#isStopped)
      this.#loops.set(name, new FollowLoop(this.#context, live, this.#working));
  }

  #settleSoon(name: string, delayMs: number): void {
    if (this.#isStopped) return;
    this.#context.timers.after(delayMs, () => {
      this.exclusively(name, () => this.settle(name)).catch((error: unknown) => {
        const level = isTidemarkError(error) ? 'warn' : 'error';
        this.#context.logger.log(level, 'could not continue a deployment; will retry', { name, error });
        this.#settleSoon(name, Math.max(RETRY_MS, doubled(delayMs, 20 * RETRY_MS)));
      });
    });
  }
}
