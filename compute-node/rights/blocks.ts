/**
 * Enforces the blocks of tenants on this compute node. Reads are refused wherever a request arrives. Writes are refused
 * by the primary's SQL thread (engine/worker/write-block.ts), because only SQLite knows what a statement does.
 */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { Timers } from '../../src/env/env.ts';
import type { Tenants } from '../cluster/io/tenants/tenants.ts';
import type { EngineConnection } from '../engine/api.ts';
import type { BlockChecks, DataAccess } from '../session/block-checks.ts';
import type { OpenVolumes } from '../volumes/open.ts';
import type { OpenedVolume } from '../volumes/registry.ts';
import { GuardedConnection, type ReadWatcher, sqlErrorOf } from './guarded-connection.ts';
import { withinDeadline } from '../cluster/io/pause.ts';

/** How long requests wait for outdated tenants, once in each outage. The last known state applies afterwards. */
const CATCH_UP_MS = 1_000;

export type KnownTenants = Pick<Tenants, 'known' | 'isFresh' | 'refresh' | 'onChange'>;

export class Blocks implements BlockChecks {
  /** The reads in progress. */
  readonly watchers = new Set<ReadWatcher>();
  readonly #tenants: KnownTenants;
  readonly #timers: Timers;
  #catchingUp: Promise<void> | null = null;
  #hasGivenUp = false;

  constructor(tenants: KnownTenants, timers: Timers) {
    this.#tenants = tenants;
    this.#timers = timers;
    tenants.onChange((name) => {
      const refusal = this.refusal(name, 'read');
      if (refusal === null) return;
      for (const watcher of this.watchers) if (watcher.name === name) watcher.stop(refusal);
    });
  }

  /** Tells the engines of the volumes that are open here about their blocks, from now on. */
  applyTo(volumes: Pick<OpenVolumes, 'watch' | 'current' | 'stateOf'>): void {
    const apply = (opened: OpenedVolume | null): void => {
      if (opened === null) return;
      const refusal = this.refusal(opened.name, 'write');
      const includesReads = this.#tenants.known(opened.name)?.blockReads === true;
      opened.engine.applyBlock(refusal && { error: sqlErrorOf(refusal), includesReads });
    };
    volumes.watch({ needs: () => false, onReady: apply });
    this.#tenants.onChange((name) => {
      const { volume } = volumes.stateOf(name);
      if (volume === null) void volumes.current(name).then(apply);
      else apply(volume);
    });
  }

  /** Returns the error for an access that is known to be blocked, or null. A block of reads covers writes too. */
  refusal(name: string, access: DataAccess): TidemarkError | null {
    const tenant = this.#tenants.known(name);
    if (tenant === null || !(tenant.blockReads || (tenant.blockWrites && access === 'write'))) return null;
    const what = tenant.blockReads ? `volume '${name}' is blocked` : `writes to volume '${name}' are blocked`;
    return new TidemarkError('VOLUME_BLOCKED', tenant.blockReason ? `${what}: ${tenant.blockReason}` : what, {
      nextStep: 'Ask the operator of the database to lift the block.',
    });
  }

  /** Returns what to wait for if this node may have missed a block, as after a stall, and otherwise null. */
  catchUp(): Promise<void> | null {
    const isFresh = this.#tenants.isFresh();
    if (isFresh) this.#hasGivenUp = false;
    else if (!this.#hasGivenUp) this.#catchingUp ??= this.#refresh();
    return isFresh ? null : this.#catchingUp;
  }

  async require(name: string, access: DataAccess): Promise<void> {
    await this.catchUp();
    const refusal = this.refusal(name, access);
    if (refusal !== null) throw refusal;
  }

  guard(name: string, connection: EngineConnection): EngineConnection {
    return new GuardedConnection(this, name, connection);
  }

  watchReads(name: string, stop: ReadWatcher['stop']): () => void {
    const watcher = { name, stop };
    const refusal = this.refusal(name, 'read');
    if (refusal === null) this.watchers.add(watcher);
    else stop(refusal);
    return () => void this.watchers.delete(watcher);
  }

  async #refresh(): Promise<void> {
    try {
      await withinDeadline(this.#timers, CATCH_UP_MS, this.#tenants.refresh(), undefined);
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
    } finally {
      this.#hasGivenUp = !this.#tenants.isFresh();
      this.#catchingUp = null;
    }
  }
}
