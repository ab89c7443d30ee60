import { BoundedMap } from '../../../src/base/bounded-map.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import type { ComputeNodes } from '../../cluster/io/compute-nodes.ts';
import type { ComputeContext } from '../../timelines/context.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import type { TimelinesOnNode } from '../../timelines/timelines.ts';
import type { CurrentState, ReplicaSource } from './api.ts';
import { ClientRegister, type NodeAddress } from './client-register.ts';
import { CloneScrubs } from './clone-scrubs.ts';
import { type CheckedSchemas, openPageUpdate } from './page-update.ts';
import { positionOf } from './position.ts';

type Timelines = Pick<TimelinesOnNode, 'resolveKept' | 'settings' | 'openPoint'>;

/** About 10 MB. Each hint spares a sync the search for the row that an overflow page belongs to. */
const MAX_OWNER_HINTS = 100_000;

export class ReplicaSourceOnNode implements ReplicaSource {
  readonly clients: ClientRegister;
  closeIdleConnections = async (_name: string): Promise<void> => {};
  readonly #context: ComputeContext;
  readonly #timelines: Timelines;
  readonly #scrubs: CloneScrubs;
  readonly #checkedSchemas: CheckedSchemas = new Map();
  readonly #owners = new BoundedMap<string, number>(MAX_OWNER_HINTS);

  constructor(context: ComputeContext, timelines: Timelines, computeNodes: ComputeNodes) {
    const { registers, metadata } = context.directory;
    this.#context = context;
    this.#timelines = timelines;
    this.#scrubs = new CloneScrubs(context);
    this.clients = new ClientRegister(registers, metadata, context.clock, computeNodes);
  }

  async currentState(name: string, { isHandshake = false } = {}): Promise<CurrentState> {
    const resolve = (): Promise<ResolvedPoint> => this.#timelines.resolveKept(name, null);
    let current = await resolve();
    // The client retries a refused handshake for 100 seconds, so a block refuses its request for pages instead.
    if (!isHandshake) {
      await this.#context.blocks?.require(name, 'read');
      current = await this.#scrubs.scrubbed(current, resolve);
    }
    return {
      volume: current.point.volume,
      position: positionOf(this.#context, current),
      openedAtMicros: headRun(current.manifest.runs).openedAtMicros,
      updateFrom: async (position) => {
        const update = await openPageUpdate(
          this.#context,
          current,
          position,
          this.#checkedSchemas,
          this.#timelines,
          this.#owners,
        );
        return { ...update, read: () => this.#whileUnblocked(name, update.read()) };
      },
    };
  }

  async positionAfter(name: string, lsn: Lsn): Promise<number> {
    if (!this.#context.directory.level.hasNewFormats) return lsn;
    return positionOf(this.#context, await this.#timelines.resolveKept(name, null));
  }

  isPrimary(name: string): boolean {
    return this.#context.volumes.peek(name) !== null;
  }

  async primaryElsewhere(name: string): Promise<NodeAddress | null> {
    if (this.isPrimary(name)) return null;
    const { volumes } = this.#context;
    const primary = await volumes.primaryElsewhere(await volumes.lookup(name));
    return primary === null ? null : { incarnation: primary.computeId, url: primary.url };
  }

  async enforcesForeignKeys(name: string): Promise<boolean> {
    return (await this.#timelines.settings(name)).foreignKeys;
  }

  async *#whileUnblocked<T>(name: string, chunks: AsyncIterable<T>): AsyncGenerator<T> {
    for await (const chunk of chunks) {
      await this.#context.blocks?.require(name, 'read');
      yield chunk;
    }
  }
}
