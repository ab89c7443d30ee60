/**
 * The clients of a deployment. Most use the name: they append unique elements to lists, and read strongly. One
 * keeps trying to write to the other side under that side's name.
 *
 * They check these rules:
 * 1. A strong read shows, once, every element that was acknowledged or read before it began, unless a backtrack
 *    undid it. It shows no element that was refused.
 * 2. A write to the name is acknowledged only if it went to the one side that could accept it at that time.
 * 3. A write under another name is acknowledged only if it went to a green that had not begun to follow.
 */
import { pause } from '../../../compute-node/cluster/io/pause.ts';
import { isTidemarkError, type TidemarkError } from '../../../src/base/errors.ts';
import type { Lsn, VolumeId } from '../../../src/log/lsn.ts';
import { STANDBY_SUFFIXES } from '../../../src/register/deployment.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import type { EngineResult, EngineTransaction } from '../cluster/engine.ts';
import { LIST_LENGTH, type PlannedOperation } from '../cluster/objects.ts';
import { elementsIn, LISTS, READ_ALL, VOLUME } from '../regions/region.ts';
import { request } from '../regions/transport.ts';
import type { SimProcess } from '../world/process.ts';
import type { Chance } from '../world/random.ts';
import { type Sides, type SidesWatcher, without } from './sides.ts';

/** Impatient clients move on to another compute node while others wait for a frozen volume. */
const TIMEOUTS_MS = [400, 1_500, 6_000];
const HOPS = 0.05;
const WRITE_SHARE = 0.7;
/** The remaining room in the lists is for the writes at the end. */
const MAX_WRITES = LISTS * LIST_LENGTH * 0.9;

interface Client {
  readonly name: string;
  readonly timeoutMs: number;
  /** The number of its connections so far. It also selects the compute node. */
  connections: number;
}

export function listOf(element: number): string {
  return `L${element % LISTS}`;
}

export function appendOf(element: number): PlannedOperation {
  return { kind: 'append', key: listOf(element), element };
}

export function transactionOf(
  operations: readonly PlannedOperation[],
  onCommit: EngineTransaction['onCommit'] = () => {},
): EngineTransaction {
  return { isolation: 'strong', operations, isDeferred: false, thinkMs: 0, minLsn: null, onCommit };
}

export class Clients implements SidesWatcher {
  /** The LSNs of acknowledged writes, to which the operator can backtrack. */
  readonly lsns: Lsn[] = [];
  readonly #process: SimProcess;
  readonly #sides: Sides;
  readonly #chance: Chance;
  readonly #committed = new Set<number>();
  /** The elements that were acknowledged or read. */
  readonly #known = new Set<number>();
  readonly #refused = new Set<number>();
  readonly #undone = new Set<number>();
  #lastElement = 0;
  #isStopped = false;

  constructor(process: SimProcess, sides: Sides) {
    this.#process = process;
    this.#sides = sides;
    this.#chance = process.world.chance('clients of a deployment');
    sides.watchers.push(this);
  }

  onBacktracked(kept: ReadonlySet<number>): void {
    for (const element of this.#committed) if (!kept.has(element)) this.#undone.add(element);
  }

  start(pauseMs: number): void {
    for (const [index, timeoutMs] of TIMEOUTS_MS.entries()) {
      const client = { name: `client-${index}`, timeoutMs, connections: index };
      void this.#repeat(pauseMs, () => {
        if (this.#chance.chance(HOPS)) this.#leave(client, VOLUME);
        const writes = this.#lastElement < MAX_WRITES && this.#chance.chance(WRITE_SHARE);
        return writes ? this.#write(client) : this.#read(client);
      });
    }
    const stray = { name: 'stray', timeoutMs: 6_000, connections: 0 };
    void this.#repeat(pauseMs, () => this.#writeToOtherSide(stray));
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Retries until a write, or a strong read, succeeds through the compute node with this index. */
  async until(kind: 'write' | 'read', index: number): Promise<void> {
    const client = { name: `last-${kind}-${index}`, timeoutMs: 6_000, connections: index };
    while (!(await (kind === 'write' ? this.#write(client) : this.#read(client))))
      await pause(this.#process, 200);
  }

  async #repeat(pauseMs: number, act: () => Promise<unknown>): Promise<void> {
    while (!this.#isStopped) {
      await act();
      await pause(this.#process, -Math.log(1 - this.#chance.next()) * pauseMs);
    }
  }

  async #write(client: Client): Promise<boolean> {
    this.#lastElement += 1;
    const element = this.#lastElement;
    let wasWritable = false;
    const onCommit = (volume: VolumeId): void => {
      this.#committed.add(element);
      wasWritable = volume === this.#sides.writable;
    };
    const transaction = transactionOf([appendOf(element)], onCommit);
    const result = await this.#send(client, VOLUME, `the write of ${element}`, transaction);
    if (result === 'refused') this.#refused.add(element);
    if (typeof result === 'string') return false;
    if (!wasWritable)
      this.#violate('both-writable', `${result.volume} accepted ${element}, but was not the writable side`);
    this.#known.add(element);
    this.lsns.push(result.lsn);
    return true;
  }

  async #read(client: Client): Promise<boolean> {
    const required = [...this.#known];
    const result = await this.#send(client, VOLUME, 'a strong read', transactionOf(READ_ALL));
    if (typeof result === 'string') return false;
    const elements = elementsIn(result.operations);
    const lost = without(required, elements).filter((element) => !this.#undone.has(element));
    const refused = elements.filter((element) => this.#refused.has(element));
    if (lost.length > 0) this.#violate('lost', `a strong read of ${result.volume} lacks ${lost}`);
    if (refused.length > 0) this.#violate('refused', `${result.volume} has ${refused}, which was refused`);
    if (new Set(elements).size < elements.length)
      this.#violate('duplicate', `${result.volume} has an element twice: ${elements}`);
    for (const element of elements) this.#known.add(element);
    return true;
  }

  async #writeToOtherSide(client: Client): Promise<void> {
    const names = STANDBY_SUFFIXES.map((suffix) => VOLUME + suffix);
    const name = names.find((one) => this.#sides.volumeNamed(one) !== null);
    if (name === undefined) return;
    let wasClosed = false;
    const transaction = transactionOf([{ kind: 'write', key: 'R0', value: client.connections }], (volume) => {
      wasClosed = this.#sides.closed.has(volume);
    });
    const result = await this.#send(client, name, `a write to ${name}`, transaction);
    if (typeof result === 'string') return;
    if (wasClosed) this.#violate('both-writable', `${result.volume} accepted a write as '${name}'`);
    this.#leave(client, name);
  }

  async #send(
    client: Client,
    volume: string,
    what: string,
    transaction: EngineTransaction,
  ): Promise<EngineResult | 'refused' | 'unknown'> {
    const { name, timeoutMs, connections } = client;
    const compute = this.#computeOf(client);
    const run = (): Promise<EngineResult | TidemarkError> =>
      compute
        .run(volume, `${name}/${connections}`, transaction)
        .catch((error: unknown) => (isTidemarkError(error) ? error : Promise.reject(error)));
    const caller = { process: this.#process, region: this.#sides, compute, timeoutMs };
    const result = await request(caller, run).catch(() => null);
    const isFailure = result === null || isTidemarkError(result);
    this.#process.world.note(
      name,
      () => `${what} at ${compute.computeId}: ${isFailure ? result?.message : `LSN ${result.lsn}`}`,
    );
    if (!isFailure) return result;
    this.#leave(client, volume);
    return result === null || result.code === 'OUTCOME_UNKNOWN' ? 'unknown' : 'refused';
  }

  #leave(client: Client, volume: string): void {
    const compute = this.#computeOf(client);
    const connection = `${client.name}/${client.connections}`;
    compute.process.later(1, 'hang-up', () => compute.hangUp(volume, connection));
    client.connections += 1;
  }

  #computeOf({ connections }: Client): SimComputeNode {
    const { computes } = this.#sides.cluster;
    return computes[connections % computes.length] as SimComputeNode;
  }

  #violate(rule: string, message: string): void {
    this.#process.world.violate(rule, message);
  }
}
