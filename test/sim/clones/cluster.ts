/**
 * A lean cluster in virtual time: real storage cores, and real compute nodes without SQL. It has no oracle and keeps
 * no history, so it can hold very many volumes. A test can hold back the calls of a compute node at any step.
 */
import { assembleNode, type NodeParts } from '../../../compute-node/assembly.ts';
import { openDirectory } from '../../../compute-node/cluster/io/directory.ts';
import { NodeClients } from '../../../compute-node/cluster/io/node-clients.ts';
import type { Engine } from '../../../compute-node/engine/api.ts';
import type { TimelinesTuning } from '../../../compute-node/timelines/timelines.ts';
import type { Engines } from '../../../compute-node/volumes/engines.ts';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { type Logger, silentLogger } from '../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import type { NodeId, PageNumber } from '../../../src/log/lsn.ts';
import type { StorageNodeMethod, StorageNodeMethods } from '../../../src/messages/methods.ts';
import type { StorageNodeClient } from '../../../src/messages/transport.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import { StorageCluster, TEST_NODES } from '../../support/storage/storage-cluster.ts';
import { inMacrotask } from '../cli/macrotask.ts';
import { SIM_SCRATCH } from '../cluster/large-commits.ts';
import { SimProcess } from '../world/process.ts';
import { World } from '../world/world.ts';
import { closeVolume } from '../../support/compute/close-volume.ts';

const TICK_MS = 50;
const ROUND_TRIP_MS = 0.5;
const JOURNAL_ENTRIES = 16;
const RUN_LIMIT_MS = 6 * 3_600_000;
const PAGE = 2 as PageNumber;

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
    const connect = ({ nodeId }: ClusterNode): StorageNodeClient => this.#client(nodeId, process, gate);
    const nodes = new NodeClients(connect, TEST_NODES);
    const directory = await openDirectory({ ...environment, clients: nodes.clients, nodes: TEST_NODES });
    const parts = assembleNode({
      incarnation: random.id(16),
      settings: {
        advertiseUrl: name,
        commitTimeoutMs: 4_000,
        maxOpenVolumes: 8,
        pgPages: 16,
        windowMs: 1_000,
      },
      environment,
      directory,
      transports: {
        nodes,
        connect,
        dial: unused,
        remoteMembers: unused,
        primaries: {
          resolve: ({ url }, ...request) =>
            (this.#nodes.get(url) as LeanNode).timelines.resolveHeld(...request),
          closeDropped: ({ url }, ...request) =>
            (this.#nodes.get(url) as LeanNode).timelines.closeDropped(...request),
          ...{
            backtrack: unused,
            drop: unused,
            flushBackup: unused,
            flushUsage: unused,
            followSettings: unused,
          },
        },
      },
      sql: {
        engines: NO_SQL,
        scratch: SIM_SCRATCH,
        transactionMemoryBytes: 2 ** 30,
        workerUrl: new URL('file:///none'),
      },
      tuning: { timelines },
    });
    const node = { ...parts, gate, process };
    this.#nodes.set(name, node);
    return node;
  }

  #client(nodeId: NodeId, process: SimProcess, gate: CallGate): StorageNodeClient {
    const send = <M extends StorageNodeMethod>(
      method: M,
      request: StorageNodeMethods[M]['request'],
      onReply: (reply: StorageNodeMethods[M]['reply']) => void,
    ): void => {
      this.storage.send(nodeId, method, request, (reply) => {
        const { value } = request as { value?: Uint8Array };
        gate.bytes += (value ?? (reply as { acceptedValue?: Uint8Array }).acceptedValue)?.length ?? 0;
        process.later(ROUND_TRIP_MS, 'reply', () => onReply(reply));
      });
      this.storage.pump();
    };
    return {
      nodeId,
      call: (method, request) =>
        new Promise((resolve, reject) =>
          gate.pass(method, () => {
            if (gate.unreachable.has(nodeId))
              reject(new TidemarkError('UNAVAILABLE', `${nodeId} is unreachable`));
            else send(method, request, resolve);
          }),
        ),
      openStream: (method, handlers) => {
        const opening = process.soon(() => {
          stream.isUp = true;
          handlers.onUp();
        });
        const stream = {
          isUp: false,
          send: (request: StorageNodeMethods[typeof method]['request']): boolean => {
            send(method, request, (reply) => {
              if (stream.isUp) handlers.onReply(reply);
            });
            return true;
          },
          close: (): void => {
            opening.cancel();
            stream.isUp = false;
          },
        };
        return stream;
      },
      close: () => {},
    };
  }
}

/** Fills the volume's only page with `byte`. */
export async function write({ volumes }: LeanNode, name: string, byte: number): Promise<void> {
  const { log } = await volumes.get(name);
  const image = new Uint8Array(PAGE_SIZE_BYTES).fill(byte);
  await log.whenDurable(log.submit({ changes: [{ kind: 'image', page: PAGE, body: image }] }).cpl);
}

/** Returns the byte that `write` left in the volume. */
export async function read({ volumes }: LeanNode, name: string): Promise<number | undefined> {
  const { log } = await volumes.get(name);
  return (await log.readPages(log.vdl, [PAGE]))[0]?.data?.[0];
}

/** Closes the volume, so that its next use starts a new run. */
export async function close({ volumes }: LeanNode, name: string): Promise<void> {
  await closeVolume(volumes, name);
}

function unused(): never {
  throw new Error('a lean cluster does not support this request');
}

const NO_SQL: Engines = {
  whenReady: async () => {},
  open: async (opening) => {
    const log = await opening;
    log.onVdl((vdl) => log.reportReadPoint(vdl));
    log.reportReadPoint(log.vdl);
    const status = () => ({ connections: 0, transfers: 0, statements: 0 });
    return {
      isAtRest: true,
      status,
      applyBlock: () => {},
      drain: async () => {},
      close: async () => {},
    } as unknown as Engine;
  },
  openPast: unused,
  openReplica: unused,
};
