/**
 * Caches the cluster register in this process. Nodes join and drain while processes run, so the view is
 * refreshed periodically, and on demand when a caller needs the current value. Changes are a compare-and-set
 * on the register.
 */
import type { Logger } from '../../../src/adapters/logger.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Timer, Timers } from '../../../src/env/env.ts';
import { decodeCluster, encodeCluster } from '../../../src/register/codec.ts';
import type { RegisterContent } from '../../../src/register/proposer.ts';
import type { ClusterValue } from '../../../src/register/values.ts';
import type { JoinedCluster } from './directory-cluster.ts';
import { CLUSTER_KEY } from './find-metadata.ts';
import type { Registers } from './registers.ts';
import type { RegisterMembers } from '../metadata-nodes.ts';

const REFRESH_INTERVAL_MS = 2_000;

interface ClusterViewOptions {
  readonly joined: JoinedCluster;
  readonly registers: Registers;
  /** The nodes that keep the register. */
  readonly members: RegisterMembers;
  readonly timers: Timers;
  readonly logger: Logger;
}

export class ClusterView {
  readonly #options: ClusterViewOptions;
  readonly #listeners = new Set<(joined: JoinedCluster) => void>();
  readonly #timer: Timer;
  #joined: JoinedCluster;
  #refreshing: Promise<ClusterValue> | null = null;

  constructor(options: ClusterViewOptions) {
    this.#options = options;
    this.#joined = options.joined;
    this.#timer = options.timers.every(REFRESH_INTERVAL_MS, () => void this.#refreshInBackground());
  }

  get value(): ClusterValue {
    return this.#joined.cluster;
  }

  /** Calls `listener` on every future change. */
  onChange(listener: (joined: JoinedCluster) => void): void {
    this.#listeners.add(listener);
  }

  /** Reads the currently committed value, unless the caller has just `peeked` it. Rejects with NO_QUORUM. */
  refresh(peeked?: RegisterContent): Promise<ClusterValue> {
    if (peeked !== undefined) return Promise.resolve(this.#take(peeked));
    this.#refreshing ??= this.#read().finally(() => {
      this.#refreshing = null;
    });
    return this.#refreshing;
  }

  /** `change` maps the current value to the next, or to null to keep it. It may be called more than once. */
  async change(change: (current: ClusterValue) => ClusterValue | null): Promise<ClusterValue> {
    const { registers, members } = this.#options;
    const { content } = await registers.change(CLUSTER_KEY, members, (bytes) => {
      if (bytes === null) return null;
      const next = change(decodeCluster(bytes));
      return next === null ? null : encodeCluster(next);
    });
    return this.#take(content);
  }

  close(): void {
    this.#timer.cancel();
  }

  async #read(): Promise<ClusterValue> {
    const { registers, members } = this.#options;
    return this.#take(await registers.read(CLUSTER_KEY, members));
  }

  async #refreshInBackground(): Promise<void> {
    try {
      await this.refresh();
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      this.#options.logger.log('debug', 'could not read the cluster register; will retry', {
        error,
      });
    }
  }

  #take(content: RegisterContent): ClusterValue {
    const isNewer = content.value !== null && content.version > this.#joined.content.version;
    if (isNewer) {
      this.#joined = { cluster: decodeCluster(content.value as Uint8Array), content };
      for (const listener of this.#listeners) listener(this.#joined);
    }
    return this.value;
  }
}
