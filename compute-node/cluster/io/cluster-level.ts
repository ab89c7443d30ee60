/**
 * Manages the cluster's level (src/level/levels.ts), which is committed in its own register. This process
 * adopts the committed level as soon as it learns it, and so does every process that it talks to.
 *
 * Above the level at which every process begins, the register is raised only to a level that every storage node,
 * and every process connected to one, has reported that it supports. It is never lowered.
 */
import type { Logger } from '../../../src/adapters/logger.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Timer, Timers } from '../../../src/env/env.ts';
import { OLDEST_PEER_LEVEL } from '../../../src/level/levels.ts';
import type { ProcessLevel } from '../../../src/level/process-level.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { decodeLevel, encodeLevel } from '../../../src/register/codec.ts';
import { NO_VOLUME } from '../../../src/messages/status.ts';
import { type LevelReport, reportLevel, type ReportedLevels, requireUnblocked } from '../level-report.ts';
import type { ClusterView } from './cluster-view.ts';
import { pause } from './pause.ts';
import type { Registers, StorageNodeClients } from './registers.ts';
import type { RegisterMembers } from '../metadata-nodes.ts';
import { presentNodes } from '../../../src/register/node-states.ts';

const LEVEL_KEY = 'level';
const STATUS_TIMEOUT_MS = 1_500;
const RETRY_PAUSE_MS = 5_000;
/** An operator upgrades right after restarting a storage node, which this process may not have reconnected to. */
const RECONNECT_MS = 5_000;
const RECONNECT_PAUSE_MS = 100;

export interface ClusterLevelOptions {
  readonly level: ProcessLevel;
  readonly clients: StorageNodeClients;
  readonly registers: Registers;
  readonly view: ClusterView;
  /** The nodes that store the cluster's own registers. */
  readonly members: RegisterMembers;
  readonly timers: Timers;
  readonly logger: Logger;
}

export class ClusterLevel {
  readonly #options: ClusterLevelOptions;
  #timer: Timer | null = null;
  #isClosed = false;

  constructor(options: ClusterLevelOptions) {
    this.#options = options;
  }

  /** Nothing may be written or sent that a process of this level could not read. */
  get inForce(): number {
    return this.#options.level.inForce;
  }

  get hasNewFormats(): boolean {
    return this.#options.level.hasNewFormats;
  }

  /** Returns an unsubscribe function. */
  onRisen(listener: () => void): () => void {
    return this.#options.level.onRisen(listener);
  }

  requireNewFormats(what: string): void {
    this.#options.level.requireNewFormats(what);
  }

  /**
   * Adopts the committed level. If `isRaised` is set, also raises it whenever possible. Rejects with
   * WRONG_FORMAT if this build is too old.
   */
  async begin({ isRaised }: { readonly isRaised: boolean }): Promise<void> {
    const { level } = this.#options;
    if (level.inForce === level.highest) return;
    await this.#actAt(await this.#committed());
    if (isRaised) await this.#raiseAutomatically();
  }

  /**
   * Raises the register of a new or older cluster to the level at which every process begins. Nothing waits for that
   * value, so a cluster that cannot store it still starts, and the next start tries again.
   */
  async recordLowest(): Promise<void> {
    try {
      if ((await this.#committed()) < OLDEST_PEER_LEVEL) await this.#commit(OLDEST_PEER_LEVEL);
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      this.#options.logger.log('debug', 'could not record the cluster level', { error });
    }
  }

  /** Builds the report from status replies that the caller has just collected. */
  reportBy(reported: ReadonlyMap<NodeId, ReportedLevels>): LevelReport {
    const { level, view } = this.#options;
    return reportLevel(level, view.value, reported);
  }

  /** While a rise is outstanding, it asks a storage node that does not respond again for up to `patienceMs`. */
  async report(patienceMs = RECONNECT_MS): Promise<LevelReport> {
    const { level, view, timers } = this.#options;
    const nodes = presentNodes(await view.refresh());
    let isPatient = patienceMs > 0 && level.inForce < level.highest;
    const giveUp = (): void => {
      isPatient = false;
    };
    const timer = isPatient ? timers.after(patienceMs, giveUp) : null;
    const reported = await Promise.all(
      nodes.map(async ({ nodeId }): Promise<[NodeId, ReportedLevels]> => {
        for (;;) {
          const levels = await this.#levelsOf(nodeId);
          if (levels !== null || !isPatient) return [nodeId, levels];
          await pause(timers, RECONNECT_PAUSE_MS);
        }
      }),
    ).finally(() => timer?.cancel());
    return this.reportBy(new Map(reported));
  }

  /** Raises the level as far as all processes support. Rejects with NOT_UPGRADED if one blocks any rise. */
  async raise(patienceMs = RECONNECT_MS): Promise<LevelReport> {
    const report = await this.report(patienceMs);
    requireUnblocked(report);
    if (report.possible > report.level) await this.#commit(report.possible);
    // The status requests of this report also carry the new level to the storage nodes.
    return this.report(0);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  async #levelsOf(nodeId: NodeId): Promise<ReportedLevels> {
    try {
      const request = { clusterId: '', onlyVolume: NO_VOLUME };
      const client = this.#options.clients.get(nodeId);
      const status = await client?.call('status', request, { timeoutMs: STATUS_TIMEOUT_MS });
      return status === undefined || status.refusal !== null ? null : status;
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      return null;
    }
  }

  /** Returns 0 if the register is empty. */
  async #committed(): Promise<number> {
    const { registers, members } = this.#options;
    const { value } = await registers.read(LEVEL_KEY, members);
    return value === null ? 0 : decodeLevel(value);
  }

  async #commit(level: number): Promise<void> {
    const { registers, members, logger } = this.#options;
    const { content } = await registers.change(LEVEL_KEY, members, (current) =>
      current !== null && decodeLevel(current) >= level ? null : encodeLevel(level),
    );
    const committed = content.value === null ? level : decodeLevel(content.value);
    await this.#actAt(committed);
    logger.log('info', 'raised the cluster level; older releases can no longer join', {
      clusterLevel: committed,
    });
  }

  #actAt(level: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#options.level.rise(level, (why) => (why === null ? resolve() : reject(why)));
    });
  }

  async #raiseAutomatically(): Promise<void> {
    const { level, timers, logger } = this.#options;
    try {
      await this.raise(0);
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      logger.log('debug', 'the cluster level cannot be raised yet', { error });
    }
    if (this.#isClosed || level.inForce === level.highest) return;
    this.#timer = timers.after(RETRY_PAUSE_MS, () => void this.#raiseAutomatically());
  }
}
