/**
 * The clients of one volume. Each runs one transaction after another on some compute node, primary or not,
 * and records the responses (test/checkers/history.ts). A client that does not know the outcome of a request
 * continues under a new name.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Lsn, VolumeId } from '../../../src/log/lsn.ts';
import {
  type History,
  HistoryRecorder,
  type Isolation,
  type OpenTransaction,
} from '../../checkers/history.ts';
import type { Heads } from '../checks/heads.ts';
import type { Oracle } from '../checks/oracle.ts';
import type { Links } from '../world/links.ts';
import type { Chance } from '../world/random.ts';
import type { World } from '../world/world.ts';
import type { SimComputeNode } from './compute-node.ts';
import type { EngineResult } from './engine.ts';
import {
  ACCOUNTS,
  isWriting,
  keysUpTo,
  LIST_LENGTH,
  OPENING_BALANCE,
  type PlannedOperation,
  REGISTERS,
} from './objects.ts';

/** The clients' name on the simulated network. */
export const CLIENTS = 'clients';
const RESPONSE_TIMEOUT_MS = 5_000;
const IMPATIENT_MS = 1_500;
const ACTIVE_LISTS = 6;
/** The fraction of transactions before which a client moves to another compute node at random. */
const HOPS = 0.05;
/** The timeouts that clients choose from. Clients with a short one reach a new writer early. */
const TIMEOUT_MS = [150, 600, RESPONSE_TIMEOUT_MS] as const;

export interface WorkloadShape {
  readonly clients: number;
  /** Mean pause between two transactions of a client. */
  readonly pauseMs: number;
  /** The fraction of transactions that write. */
  readonly writes: number;
}

interface Plan {
  readonly isolation: Isolation;
  readonly operations: readonly PlannedOperation[];
  readonly isDeferred: boolean;
  readonly thinkMs: number;
  /** At level `session`, the client sends the last LSN that it saw, although its stream should know it. */
  readonly hasToken: boolean;
}

export interface WorkloadOptions {
  readonly name: string;
  readonly world: World;
  readonly links: Links;
  readonly computes: readonly SimComputeNode[];
  readonly heads: Heads;
  readonly shape: WorkloadShape;
  /** The workload writes only values above this one, so no two workloads write the same value. */
  readonly firstElement: number;
  /** An upper bound on the number of elements that the lists already have. */
  readonly appended: number;
}

/** The clients of one volume and their history. */
export class Workload {
  readonly name: string;
  /** Set when the first client gets a response. */
  volume: VolumeId | null = null;
  /** True once a drop was requested. The volume may still exist. */
  isDropped = false;
  /** No transaction starts before this time. */
  pausedUntilMs = 0;
  readonly recorder = new HistoryRecorder(Object.fromEntries(ACCOUNTS.map((key) => [key, OPENING_BALANCE])));
  readonly #world: World;
  readonly #links: Links;
  readonly #computes: readonly SimComputeNode[];
  readonly #chance: Chance;
  readonly #shape: WorkloadShape;
  readonly #heads: Heads;
  #isStopped = false;
  #appended: number;
  #lastElement: number;
  /** The commits that engines submitted, whether or not the client got a response. */
  readonly #handedOver: { readonly open: OpenTransaction; readonly volume: VolumeId; readonly cpl: Lsn }[] =
    [];
  #inFlight = 0;
  acknowledged = 0;

  constructor(options: WorkloadOptions) {
    this.name = options.name;
    this.#world = options.world;
    this.#links = options.links;
    this.#computes = options.computes;
    this.#shape = options.shape;
    this.#heads = options.heads;
    this.#appended = options.appended;
    this.#lastElement = options.firstElement;
    this.#chance = options.world.chance(`workload ${options.name}`);
  }

  /** An upper bound on the number of elements in the lists. */
  get appended(): number {
    return this.#appended;
  }

  /** No client has written a higher value. */
  get lastElement(): number {
    return this.#lastElement;
  }

  /** True if no client is waiting for a response. */
  get isIdle(): boolean {
    return this.#inFlight === 0;
  }

  start(): void {
    for (let i = 0; i < this.#shape.clients; i += 1) {
      const client = new Client(
        `${this.name}-c${i}`,
        this.#computes,
        this.#chance.below(this.#computes.length),
        this.#chance.pick(TIMEOUT_MS),
      );
      this.#next(client);
    }
  }

  /** Stops starting transactions. */
  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Returns the clients' history, with the log position of every submitted commit that was not cut, including
   * those that got no response.
   */
  history(oracle: Oracle): History {
    for (const { open, volume, cpl } of this.#handedOver) if (oracle.exists(volume, cpl)) open.at(cpl);
    return this.recorder.history();
  }

  /** Retries one write, or one read of everything, from a separate client until it succeeds. */
  async until(kind: 'write' | 'look'): Promise<void> {
    const client = new Client(`${this.name}-${kind}`, this.#computes, 0);
    for (;;) {
      if ((await this.#perform(client, this.#planOf(kind))) === 'ok') return;
      await this.#pause(50);
    }
  }

  /** Works like `until`, with a new and impatient client for each attempt, at one of the given compute nodes. */
  async untilThrough(kind: 'write' | 'look', through: () => readonly SimComputeNode[]): Promise<void> {
    for (let attempt = 0; ; attempt += 1) {
      const client = new Client(
        `${this.name}-${kind}-${this.#nextElement()}`,
        through(),
        attempt,
        IMPATIENT_MS,
      );
      if ((await this.#perform(client, this.#planOf(kind))) === 'ok') return;
      await this.#pause(50);
    }
  }

  #planOf(kind: 'write' | 'look'): Plan {
    const operations = kind === 'write' ? [this.#writeOnce()] : this.everything();
    return { isolation: 'strong', operations, isDeferred: false, thinkMs: 0, hasToken: true };
  }

  #writeOnce(): PlannedOperation {
    return { kind: 'write', key: 'R0', value: this.#nextElement() };
  }

  everything(): PlannedOperation[] {
    const looks = keysUpTo(this.#listCount).flatMap((key): PlannedOperation[] => {
      if (key.startsWith('R')) return [{ kind: 'read-register', key }];
      return key.startsWith('L') ? [{ kind: 'read-list', key }] : [];
    });
    return [{ kind: 'read-accounts' }, ...looks];
  }

  #next(client: Client): void {
    const pauseMs = -Math.log(1 - this.#chance.next()) * this.#shape.pauseMs;
    this.#world.after(Math.max(0, this.pausedUntilMs - this.#world.nowMs) + pauseMs, null, 'client', () => {
      if (this.#isStopped) return;
      if (this.#world.nowMs < this.pausedUntilMs) {
        this.#next(client);
        return;
      }
      // Some clients move to another node, so that a new writer has clients while others still use the old
      // one.
      if (this.#chance.chance(HOPS)) this.#leave(client);
      this.#perform(client, this.#plan()).then(
        () => this.#next(client),
        (error: unknown) => this.#world.fail(`client ${client.name}`, error),
      );
    });
  }

  async #perform(client: Client, plan: Plan): Promise<'ok' | 'failed' | 'unknown'> {
    const { isolation, operations } = plan;
    const writes = operations.filter(isWriting);
    const invokedAt = this.#world.nowMs;
    const { process } = client;
    const open = this.recorder.begin({ process, session: process, isolation, invokedAt });
    this.#inFlight += 1;
    const response = await this.#exchange(client, plan, open);
    this.#inFlight -= 1;
    if (response.kind === 'ok') {
      const { result } = response;
      this.volume = result.volume;
      for (const operation of result.operations)
        if (!result.isStale || !isWritten(operation)) open.did(operation);
      if (!result.isStale) {
        open.at(result.lsn);
        client.token = Math.max(client.token, result.lsn) as Lsn;
        if (result.lsn === client.token) client.knownBy = response.by;
        this.acknowledged += 1;
        if (isolation === 'strong')
          this.#heads.onResponse(client.process, result.volume, invokedAt, result.lsn);
      }
      open.end(result.isStale ? 'failed' : 'ok', this.#world.nowMs);
      return result.isStale ? 'failed' : 'ok';
    }
    for (const operation of writes) if (isWriting(operation)) open.did(operation as never);
    const isCertain = response.kind === 'failed' || writes.length === 0;
    open.end(isCertain ? 'failed' : 'unknown', this.#world.nowMs);
    this.#leave(client);
    // The abandoned request may still be in flight on that connection, so the client uses a new one.
    if (response.kind === 'unknown') client.takeAnotherName();
    return isCertain ? 'failed' : 'unknown';
  }

  /** Closes the client's connection and moves the client to the next compute node. */
  #leave(client: Client): void {
    const { compute, connection } = client;
    const { process } = compute;
    const there = this.#links.between(CLIENTS, process.name);
    process.later(this.#links.delayMs(there, 0), 'hang-up', () => compute.hangUp(this.name, connection));
    client.goElsewhere();
  }

  #exchange(client: Client, plan: Plan, open: OpenTransaction): Promise<Reply> {
    // Capture these now. By the time a paused server reads the request, the client may have timed out and
    // changed its name.
    const { compute, connection, token } = client;
    const isKnown = client.knownBy === compute.incarnation && !plan.hasToken;
    const { process: server } = compute;
    const there = this.#links.between(CLIENTS, server.name);
    const back = this.#links.between(server.name, CLIENTS);
    return new Promise((resolve) => {
      let isOver = false;
      const end = (response: Reply): void => {
        if (isOver) return;
        isOver = true;
        deadline.isCancelled = true;
        compute.callers.delete(broken);
        resolve(response);
      };
      const broken = (): void => {
        this.#world.after(1, null, 'broken', () => end({ kind: 'unknown' }));
      };
      const deadline = this.#world.after(client.timeoutMs, null, 'client-timeout', () =>
        end({ kind: 'unknown' }),
      );
      const respond = (what: Reply): void => {
        if (this.#links.loses(back)) return;
        this.#world.after(this.#links.delayMs(back, 100), null, 'answer', () => end(what));
      };
      if (this.#links.loses(there)) return;
      this.#world.after(this.#links.delayMs(there, 100), null, 'ask', () => {
        if (!server.isUp) {
          this.#world.after(1, null, 'refused', () => end({ kind: 'failed' }));
          return;
        }
        compute.callers.add(broken);
        server.later(0, 'ask', () => {
          const by = compute.incarnation;
          const transaction = {
            ...plan,
            minLsn: plan.isolation === 'session' && !isKnown ? token : null,
            onCommit: (volume: VolumeId, cpl: Lsn) => this.#handedOver.push({ open, volume, cpl }),
          };
          compute.run(this.name, connection, transaction).then(
            (result) => respond({ kind: 'ok', result, by }),
            (error: unknown) => {
              if (!isTidemarkError(error)) this.#world.fail(`serving ${connection}`, error);
              this.#world.note(compute.computeId, () => `refuses ${connection}: ${(error as Error).message}`);
              const isUnknown = isTidemarkError(error, 'OUTCOME_UNKNOWN');
              respond({ kind: isUnknown ? 'unknown' : 'failed' });
            },
          );
        });
      });
    });
  }

  #plan(): Plan {
    const chance = this.#chance;
    const drawn = chance.next();
    const { writes } = this.#shape;
    if (drawn < writes) {
      const isDeferred = chance.chance(0.2);
      const operations = this.#someWrites(chance.integer(1, 4));
      if (isDeferred || chance.chance(0.4)) operations.unshift(this.#look());
      const thinkMs = isDeferred ? chance.next() * 20 : 0;
      return { isolation: 'strong', operations, isDeferred, thinkMs, hasToken: true };
    }
    const kind = chance.next();
    const isolation = kind < 0.6 ? 'strong' : kind < 0.85 ? 'session' : 'snapshot';
    const operations = Array.from({ length: chance.integer(1, 3) }, () => this.#look());
    const thinkMs = chance.chance(0.05) ? chance.next() * 2_000 : 0;
    return { isolation, operations, isDeferred: false, thinkMs, hasToken: chance.chance(0.7) };
  }

  /**
   * Plans at most one transfer. Two could cancel out, and a transaction that changes nothing has no log
   * position of its own.
   */
  #someWrites(count: number): PlannedOperation[] {
    const writes = Array.from({ length: count }, () => this.#write());
    const [transfer] = writes.filter(({ kind }) => kind === 'transfer');
    return writes.filter((write) => write.kind !== 'transfer' || write === transfer);
  }

  #write(): PlannedOperation {
    const chance = this.#chance;
    const drawn = chance.next();
    if (drawn < 0.6) {
      this.#appended += 1;
      return { kind: 'append', key: this.#list(), element: this.#nextElement() };
    }
    if (drawn < 0.85) return { kind: 'write', key: chance.pick(REGISTERS), value: this.#nextElement() };
    const [from = '', to = ''] = chance.some(ACCOUNTS, 2);
    return { kind: 'transfer', from, to, amount: chance.integer(1, 10) };
  }

  #look(): PlannedOperation {
    const drawn = this.#chance.next();
    if (drawn < 0.55) return { kind: 'read-list', key: this.#list() };
    if (drawn < 0.85) return { kind: 'read-register', key: this.#chance.pick(REGISTERS) };
    return { kind: 'read-accounts' };
  }

  /** Picks a list. New lists come into use as others fill up, so the volume grows. */
  #list(): string {
    const first = this.#listCount - ACTIVE_LISTS;
    return `L${first + this.#chance.below(ACTIVE_LISTS)}`;
  }

  get #listCount(): number {
    return ACTIVE_LISTS + Math.floor(this.#appended / (LIST_LENGTH * 0.8));
  }

  #nextElement(): number {
    this.#lastElement += 1;
    return this.#lastElement;
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#world.after(ms, null, 'client', resolve));
  }
}

type Reply =
  /** `by` is the incarnation of the compute node that responded. */
  | { readonly kind: 'ok'; readonly result: EngineResult; readonly by: string | null }
  | { readonly kind: 'failed' | 'unknown' };

class Client {
  readonly name: string;
  readonly timeoutMs: number;
  readonly #computes: readonly SimComputeNode[];
  #at: number;
  #names = 0;
  #connections = 0;
  token = 0 as Lsn;
  /** The incarnation of the compute node whose stream has seen everything that this client has seen. */
  knownBy: string | null = null;

  constructor(
    name: string,
    computes: readonly SimComputeNode[],
    at: number,
    timeoutMs: number = RESPONSE_TIMEOUT_MS,
  ) {
    this.name = name;
    this.timeoutMs = timeoutMs;
    this.#computes = computes;
    this.#at = at;
  }

  get process(): string {
    return `${this.name}.${this.#names}`;
  }

  get compute(): SimComputeNode {
    return this.#computes[this.#at % this.#computes.length] as SimComputeNode;
  }

  get connection(): string {
    return `${this.process}/${this.#connections}`;
  }

  goElsewhere(): void {
    this.#at += 1;
    this.#connections += 1;
    this.knownBy = null;
  }

  takeAnotherName(): void {
    this.#names += 1;
    this.token = 0 as Lsn;
  }
}

function isWritten(operation: { readonly kind: string }): boolean {
  return operation.kind === 'append' || operation.kind === 'write' || operation.kind === 'transfer';
}
