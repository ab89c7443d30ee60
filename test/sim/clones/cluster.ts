/**
 * A lean cluster in virtual time: real storage cores, and real compute nodes without SQL. It has no oracle and keeps
 * no history, so it can hold very many volumes. A test can hold back the calls of a compute node at any step.
 */
import type { NodeParts } from '../../../compute-node/assembly.ts';
import type { TimelinesTuning } from '../../../compute-node/timelines/timelines.ts';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { type Logger, silentLogger } from '../../../src/adapters/logger.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { StorageNodeMethod } from '../../../src/messages/methods.ts';
import { startLeanNode } from '../../support/compute/lean-node.ts';
import { type ClientNetwork, clientOf } from '../../support/storage/storage-client.ts';
import { StorageCluster } from '../../support/storage/storage-cluster.ts';
import { inMacrotask } from '../cli/macrotask.ts';
import { SimProcess } from '../world/process.ts';
import { World } from '../world/world.ts';
import { closeVolume } from '../../support/compute/close-volume.ts';

const TICK_MS = 50;
const ROUND_TRIP_MS = 0.5;
const JOURNAL_ENTRIES = 16;
const RUN_LIMIT_MS = 6 * 3_600_000;

/** Runs `story` on a new cluster, and rejects with its error. */
export function withCluster<Result>(story: (cluster: LeanCluster) => Promise<Result>): Promise<Result> {
  return inMacrotask(() => {
    const world = new World(1);
    const results: Result[] = [];
    world.after(0, null, 'story', () => {
      story(new LeanCluster(world)).then(
        (result) => results.push(result),
        (error: unknown) => world.fail('the story', error),
      );
    });
    if (world.run(RUN_LIMIT_MS, () => results.length > 0)) return results[0] as Result;
    throw new Error(world.violation?.message ?? 'the story did not end');
  });
}

/** Counts the calls of one compute node, and holds them back once it has exceeded its allowance of register writes. */
export class CallGate {
  calls = 0;
  /** The bytes of the register values that were written or read individually. */
  bytes = 0;
  allowedWrites = Number.POSITIVE_INFINITY;
  readonly unreachable = new Set<NodeId>();
  readonly held: (() => void)[] = [];

  pass(method: StorageNodeMethod, send: () => void): void {
    this.calls += 1;
    if (method === 'registerAccept') this.allowedWrites -= 1;
    if (this.allowedWrites < 0) this.held.push(send);
    else send();
  }

  open(): void {
    this.allowedWrites = Number.POSITIVE_INFINITY;
    for (const send of this.held.splice(0)) send();
  }
}

export interface LeanNode extends NodeParts {
  readonly gate: CallGate;
  readonly process: SimProcess;
}

export class LeanCluster {
  readonly storage = new StorageCluster({ ringEntries: JOURNAL_ENTRIES });
  readonly #world: World;
  readonly #nodes = new Map<string, LeanNode>();

  constructor(world: World) {
    this.#world = world;
    // No storage node restarts, so the disks need no second copy of the hard state.
    for (const disk of this.storage.nodeIds.map((node) => this.storage.disk(node))) {
      const persist = disk.persist.bind(disk);
      disk.persist = (effect) =>
        persist({ ...effect, ops: effect.ops.filter(({ kind }) => kind !== 'guard') });
    }
    new SimProcess(world, 'storage').every(TICK_MS, () => this.storage.advance(TICK_MS));
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#world.after(ms, null, 'pause', resolve));
  }

  async startNode(timelines: TimelinesTuning = {}, logger: Logger = silentLogger): Promise<LeanNode> {
    const name = `compute-${this.#nodes.size + 1}`;
    const process = new SimProcess(this.#world, name);
    process.begin();
    // The storage nodes' wall clocks start near zero.
    process.wallSkewMs = this.storage.nowMs - process.now().wallMicros / 1_000;
    const gate = new CallGate();
    const random = this.#world.chance(name);
    const environment = { clock: process, timers: process, random, crc32: nodeCrc32, logger };
    const network: ClientNetwork = {
      unreachable: gate.unreachable,
      onOpen: (goUp) => process.soon(goUp),
      onCall: (send, method) => gate.pass(method, send),
      onReply: (deliver, { value }: { value?: Uint8Array }, reply: { acceptedValue?: Uint8Array }) => {
        gate.bytes += (value ?? reply.acceptedValue)?.length ?? 0;
        process.later(ROUND_TRIP_MS, 'reply', deliver);
      },
    };
    const parts = await startLeanNode({
      settings: { advertiseUrl: name, maxOpenVolumes: 8, pgPages: 16, windowMs: 1_000 },
      environment,
      connect: ({ nodeId }) => clientOf(this.storage, nodeId, network),
      primaries: {
        resolve: ({ url }, ...request) => this.#nodes.get(url)!.timelines.resolveHeld(...request),
        closeDropped: ({ url }, ...request) => this.#nodes.get(url)!.timelines.closeDropped(...request),
      },
      tuning: { timelines },
    });
    const node = { ...parts, gate, process };
    this.#nodes.set(name, node);
    return node;
  }
}

/** Closes the volume, so that its next use starts a new run. */
export async function close({ volumes }: LeanNode, name: string): Promise<void> {
  await closeVolume(volumes, name);
}
