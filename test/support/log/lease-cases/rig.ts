/** Real written logs and storage cores in virtual time, with a network whose heartbeats a test can watch and lose. */
import { openDirectory, type VolumeDirectory } from '../../../../compute-node/cluster/io/directory.ts';
import { StorageLinks } from '../../../../compute-node/cluster/io/storage-links.ts';
import { withCurrentVotes } from '../../../../compute-node/cluster/io/votes/current-votes.ts';
import { type TakeOverVolumeOptions, takeOverVolume } from '../../../../compute-node/log/take-over/io/run.ts';
import type { TakenOver } from '../../../../compute-node/log/take-over/taken-over.ts';
import type { AdministeredLog } from '../../../../compute-node/log/volume-log.ts';
import { openWrittenLog } from '../../../../compute-node/log/write/io/written-log.ts';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import type { NodeId, PageNumber } from '../../../../src/log/lsn.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { HeartbeatReply, HeartbeatRequest } from '../../../../src/messages/heartbeats.ts';
import type { StreamMethod } from '../../../../src/messages/methods.ts';
import type { ClientStream, StorageNodeClient, StreamHandlers } from '../../../../src/messages/transport.ts';
import type { ClusterValue } from '../../../../src/register/values.ts';
import type { StorageNodeCore } from '../../../../storage-node/core/node.ts';
import { inMacrotask } from '../../../sim/cli/macrotask.ts';
import { SimProcess } from '../../../sim/world/process.ts';
import { World } from '../../../sim/world/world.ts';
import { SeededRandom } from '../../seeded-random.ts';
import { StorageCluster, TEST_NODES } from '../../storage/storage-cluster.ts';

export const NODES = TEST_NODES.map(({ nodeId }) => nodeId);
export const PG_PAGES = 64;
const LATENCY_MS = 1;
const STORAGE_TICK_MS = 100;
const RESTING_TICK_MS = 1_000;
/** While all logs rest, each storage node gets a heartbeat at this interval. */
export const RESTING_HEARTBEAT_MS = 400;

export class LeaseRig {
  readonly world = new World(1);
  readonly compute = new SimProcess(this.world, 'compute');
  readonly storage = new StorageCluster();
  /** The heartbeats that were sent, and the number of all messages. */
  heartbeats: { readonly node: NodeId; readonly request: HeartbeatRequest }[] = [];
  messages = 0;
  /** Delivers a heartbeat. It returns null to lose the request or the reply. */
  answer = (node: NodeId, request: HeartbeatRequest): HeartbeatReply | null => this.deliver(node, request);
  /** The nodes whose appends are lost. */
  readonly deaf = new Set<NodeId>();
  /** Returns true if a call fails. */
  fails = (_node: NodeId, _method: string): boolean => false;
  /** By method, how long the reply to a call takes after the node has acted on it. */
  replyDelaysMs: Readonly<Record<string, number>> = {};
  vectorOf = (node: NodeId): Uint8Array | undefined => this.storage.core(node)?.crashVector;
  /** The first volume, which rests when `start` returns. */
  log!: AdministeredLog;
  takenOver!: TakenOver;
  links!: StorageLinks;
  #cluster!: ClusterValue;
  readonly #switches: { readonly node: NodeId; readonly set: (isUp: boolean) => void }[] = [];
  readonly #connect = withCurrentVotes(({ nodeId }) => this.#clientOf(nodeId), {
    timers: this.compute,
    logger: silentLogger,
  });
  readonly #common = {
    clients: new Map(TEST_NODES.map((node) => [node.nodeId, this.#connect(node)])),
    random: new SeededRandom(1),
    clock: this.compute,
    timers: this.compute,
    logger: silentLogger,
    crc32: nodeCrc32,
    computeId: 'one',
    computeUrl: 'http://one',
  };

  static async start(windowMs = 86_400_000): Promise<LeaseRig> {
    const rig = new LeaseRig();
    rig.world.nowMs = rig.storage.nowMs;
    rig.compute.begin();
    rig.#tickStorage();
    await rig.finish(rig.#openFirst(windowMs));
    await rig.pass(2_050);
    return rig;
  }

  open(takenOver: TakenOver): AdministeredLog {
    return openWrittenLog({ ...this.#common, takenOver, cluster: () => this.#cluster, links: this.links });
  }

  /** Opens another directory of the cluster, without its periodic work. */
  async join(): Promise<VolumeDirectory> {
    const directory = await this.finish(openDirectory({ ...this.#common, nodes: TEST_NODES }));
    directory.close();
    return directory;
  }

  takeOver(
    options: Pick<TakeOverVolumeOptions, 'name'> & Partial<TakeOverVolumeOptions>,
  ): Promise<TakenOver> {
    return takeOverVolume({ ...this.#common, cluster: this.#cluster, force: false, ...options });
  }

  takeOverAsRival(): Promise<TakenOver> {
    const { name } = this.takenOver;
    return this.finish(this.takeOver({ computeId: 'rival', name, force: true }));
  }

  async pass(ms: number, isDone?: () => boolean): Promise<void> {
    await inMacrotask(() => this.world.run(this.world.nowMs + ms, isDone));
    if (this.world.violation !== null) throw new Error(this.world.violation.message);
  }

  /** Passes time until the work has ended. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    await this.pass(20_000, () => isDone);
    if (!isDone) throw new Error('the work does not end');
    return work;
  }

  async commit(page = 1): Promise<void> {
    const body = new Uint8Array(4_096).fill(7);
    const { cpl } = this.log.submit({ changes: [{ page: page as PageNumber, kind: 'image', body }] });
    await this.finish(this.log.whenDurable(cpl));
    this.log.reportReadPoint(cpl);
  }

  core(node: NodeId): StorageNodeCore {
    return this.storage.core(node) as StorageNodeCore;
  }

  deliver(node: NodeId, request: HeartbeatRequest): HeartbeatReply | null {
    this.storage.nowMs = this.world.nowMs;
    return this.storage.call(node, 'heartbeat', request);
  }

  setStreams(isUp: boolean, nodes: readonly NodeId[] = NODES): void {
    for (const { node, set } of this.#switches) if (nodes.includes(node)) set(isUp);
  }

  /** Counts what happens in the next `ms`. Events include every timer. */
  async measure(ms: number): Promise<{ messages: number; entries: number; events: number }> {
    const { eventCount } = this.world;
    this.heartbeats = [];
    this.messages = 0;
    await this.pass(ms);
    const entries = this.heartbeats.reduce((sum, { request }) => sum + request.volumes.length, 0);
    return { messages: this.messages, entries, events: this.world.eventCount - eventCount };
  }

  async #openFirst(windowMs: number): Promise<void> {
    const settings = { defaultPgPages: PG_PAGES };
    const directory = await openDirectory({ ...this.#common, nodes: TEST_NODES, settings });
    const { cluster } = directory;
    const name = await directory.createVolume('main', { windowMs });
    directory.close();
    this.#cluster = cluster;
    this.links = new StorageLinks({ ...this.#common, clusterId: cluster.clusterId });
    this.setStreams(true);
    this.takenOver = await takeOverVolume({ ...this.#common, name, cluster, force: true });
    this.log = this.open(this.takenOver);
  }

  /** Ticks as the driver does, so that work which `needsTick` overlooks is late. */
  #tickStorage(): void {
    const { storage, world } = this;
    storage.nowMs = world.nowMs;
    const isSecond = world.nowMs % RESTING_TICK_MS < STORAGE_TICK_MS;
    for (const node of NODES)
      if (isSecond || storage.core(node)?.needsTick) storage.inject(node, { kind: 'tick' });
    storage.pump();
    this.world.after(STORAGE_TICK_MS, null, 'tick', () => this.#tickStorage());
  }

  #send(deliver: () => void): void {
    this.messages += 1;
    this.world.after(LATENCY_MS, null, 'request', () => {
      this.storage.nowMs = this.world.nowMs;
      deliver();
      this.storage.pump();
    });
  }

  #clientOf(nodeId: NodeId): StorageNodeClient {
    return {
      nodeId,
      call: (method, request) =>
        new Promise((resolve, reject) =>
          this.#send(() => {
            if (this.fails(nodeId, method)) reject(new TidemarkError('UNAVAILABLE', 'the call was lost'));
            else
              this.storage.send(nodeId, method, request, (reply) => {
                const body = { ...reply, crashVector: this.vectorOf(nodeId) };
                const delayMs = this.replyDelaysMs[method];
                if (delayMs === undefined) resolve(body);
                else this.compute.later(delayMs, 'reply', () => resolve(body));
              });
          }),
        ),
      openStream: (method, handlers) => this.#openStream(nodeId, method, handlers),
      close: () => {},
    };
  }

  #openStream<M extends StreamMethod>(node: NodeId, method: M, handlers: StreamHandlers<M>): ClientStream<M> {
    let connection: object | null = null;
    const set = (isUp: boolean): void => {
      connection = isUp ? {} : null;
      if (isUp) handlers.onUp();
      else handlers.onDown(new Error('the stream broke'));
    };
    this.#switches.push({ node, set });
    return {
      get isUp() {
        return connection !== null;
      },
      send: (request) => {
        const sentOn = connection;
        const onReply = (reply: object | null): void =>
          this.compute.later(LATENCY_MS, 'reply', () => {
            if (reply !== null && connection === sentOn)
              handlers.onReply({ ...reply, crashVector: this.vectorOf(node) } as never);
          });
        if (method === 'heartbeat') {
          this.heartbeats.push({ node, request: request as HeartbeatRequest });
          this.#send(() => onReply(this.answer(node, request as HeartbeatRequest)));
        } else if (!this.deaf.has(node)) this.#send(() => this.storage.send(node, method, request, onReply));
        return true;
      },
      close: () => {},
    };
  }
}

export const runCase = (run: (rig: LeaseRig) => Promise<void>): Promise<void> => LeaseRig.start().then(run);
