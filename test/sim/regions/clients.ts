/** The clients of all regions. They append elements, read their own writes back, and read strongly. */
import { pause } from '../../../compute-node/cluster/io/pause.ts';
import { isTidemarkError, type TidemarkError } from '../../../src/base/errors.ts';
import type { Lsn, VolumeId } from '../../../src/log/lsn.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import type { EngineResult, EngineTransaction } from '../cluster/engine.ts';
import { LIST_LENGTH } from '../cluster/objects.ts';
import type { SimProcess } from '../world/process.ts';
import type { Chance } from '../world/random.ts';
import type { Ledger } from './ledger.ts';
import { elementsIn, LISTS, READ_ALL, type Region, VOLUME } from './region.ts';
import { request } from './transport.ts';

/** Impatient clients keep working while others wait for a region that is frozen or cut off. */
const TIMEOUTS_MS = [400, 1_500, 6_000];
const HOPS = 0.05;
/** The remaining room in the lists is for the writes at the end. */
const MAX_WRITES = LISTS * LIST_LENGTH * 0.7;
const READ: EngineTransaction = {
  isolation: 'strong',
  operations: READ_ALL,
  isDeferred: false,
  thinkMs: 0,
  minLsn: null,
  onCommit: () => {},
};

/** A state that a client has read, and to which an operator can backtrack. */
export interface SeenState {
  readonly volume: VolumeId;
  readonly lsn: Lsn;
  readonly elements: readonly number[];
  /** True if every region had its copy by then. */
  readonly wasEverywhere: boolean;
}

interface Client {
  readonly region: Region;
  readonly name: string;
  readonly timeoutMs: number;
  /** The number of its connections so far. It also selects the compute node. */
  connections: number;
}

export class Clients {
  readonly seen = new Map<Region, SeenState[]>();
  readonly #process: SimProcess;
  readonly #ledger: Ledger;
  readonly #chance: Chance;
  readonly #writeShare: number;
  #writes = 0;
  #isStopped = false;

  constructor(process: SimProcess, ledger: Ledger, writeShare: number) {
    this.#writeShare = writeShare;
    this.#process = process;
    this.#ledger = ledger;
    this.#chance = process.world.chance('clients of regions');
  }

  start(region: Region, pauseMs: number): void {
    for (const [index, timeoutMs] of TIMEOUTS_MS.entries())
      void this.#keepWorking(
        { region, name: `${region.name}-c${index}`, timeoutMs, connections: index },
        pauseMs,
      );
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Retries until a write, or a strong read, succeeds in the region. */
  async until(kind: 'write' | 'read', region: Region, isInVain: () => boolean): Promise<void> {
    const client = { region, name: `${region.name}-${kind}`, timeoutMs: 6_000, connections: 0 };
    while (!isInVain() && !(await (kind === 'write' ? this.#write(client) : this.#read(client))))
      await pause(this.#process, 500);
  }

  async #keepWorking(client: Client, pauseMs: number): Promise<void> {
    const chance = this.#chance;
    while (!this.#isStopped) {
      if (chance.chance(HOPS)) this.#leave(client);
      await (this.#writes < MAX_WRITES && chance.chance(this.#writeShare)
        ? this.#write(client)
        : this.#read(client));
      await pause(this.#process, -Math.log(1 - chance.next()) * pauseMs);
    }
  }

  async #write(client: Client): Promise<boolean> {
    const ledger = this.#ledger;
    const element = ledger.begin();
    this.#writes += 1;
    const look = ledger.look(client.region);
    const result = await this.#send(client, `the write of ${element}`, {
      ...READ,
      // The register is on another page, so that a commit has several records.
      operations: [
        ...READ_ALL,
        { kind: 'append', key: `L${element % LISTS}`, element },
        { kind: 'write', key: 'R0', value: element },
      ],
      onCommit: (volume) => ledger.onCommit(element, volume),
      onProgress: (stage) => ledger.onProgress(element, stage),
    });
    if (result === 'refused') ledger.onRefused(element);
    if (typeof result === 'string') return false;
    const elements = [...elementsIn(result.operations), element];
    ledger.onSeen(look, elements, `a write of ${client.name}`);
    ledger.onAcknowledged(elements);
    const back = { ...look, required: [element] };
    const own = await this.#send(client, 'a read of its write', { ...READ, isolation: 'session' });
    if (typeof own !== 'string')
      ledger.onSeen(back, elementsIn(own.operations), `the session of ${client.name}`);
    return true;
  }

  async #read(client: Client): Promise<boolean> {
    const { region, name } = client;
    const look = this.#ledger.look(region);
    const wasEverywhere = this.#ledger.hasAllCopies;
    const result = await this.#send(client, 'a strong read', READ);
    if (typeof result === 'string') return false;
    const elements = elementsIn(result.operations);
    this.#ledger.onSeen(look, elements, `a strong read of ${name}`);
    this.#ledger.onAcknowledged(elements);
    const state = { volume: result.volume, lsn: result.lsn, elements, wasEverywhere };
    this.seen.set(region, [...(this.seen.get(region) ?? []), state]);
    return true;
  }

  async #send(
    client: Client,
    what: string,
    transaction: EngineTransaction,
  ): Promise<EngineResult | 'refused' | 'unknown'> {
    const { region, name, timeoutMs, connections } = client;
    const compute = computeOf(client);
    const { world } = this.#process;
    const run = (): Promise<EngineResult | TidemarkError> =>
      compute
        .run(VOLUME, `${name}/${connections}`, transaction)
        .catch((error: unknown) => (isTidemarkError(error) ? error : Promise.reject(error)));
    const result = await request({ process: this.#process, region, compute, timeoutMs }, run).catch(
      () => null,
    );
    const isFailure = result === null || isTidemarkError(result);
    world.note(
      name,
      () => `${what} at ${compute.computeId}: ${isFailure ? result?.message : `LSN ${result.lsn}`}`,
    );
    if (!isFailure) return result;
    this.#leave(client);
    return result === null || result.code === 'OUTCOME_UNKNOWN' ? 'unknown' : 'refused';
  }

  #leave(client: Client): void {
    const compute = computeOf(client);
    const connection = `${client.name}/${client.connections}`;
    compute.process.later(1, 'hang-up', () => compute.hangUp(VOLUME, connection));
    client.connections += 1;
  }
}

function computeOf({ region: { cluster }, connections }: Client): SimComputeNode {
  return cluster.computes[connections % cluster.computes.length] as SimComputeNode;
}
