/**
 * Moves a volume's two registers between nodes. Takeovers win the manifest register, starting from any of its
 * known locations. Writers change and move it, and other processes change and move the retention register.
 * Messages are lost in both directions, so every operation sometimes stops midway. Every read must find the
 * last committed value or a newer one.
 */
import { commitManifest } from '../../../compute-node/log/write/io/manifest-commit.ts';
import { Registers } from '../../../compute-node/cluster/io/registers.ts';
import { Calls } from '../../../compute-node/log/take-over/calls.ts';
import { ManifestRegister, RegisterReader } from '../../../compute-node/log/take-over/win-epoch.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { Clock, Timers } from '../../../src/env/env.ts';
import type { StorageNodeClient } from '../../../src/messages/transport.ts';
import type { Epoch } from '../../../src/log/epoch.ts';
import { type NodeId, toLsn } from '../../../src/log/lsn.ts';
import { accept, type AcceptorState, EMPTY_ACCEPTOR, prepare } from '../../../src/register/acceptor.ts';
import { decodeRetention, encodeRetention } from '../../../src/register/codec.ts';
import { decodeManifest, encodeManifest } from '../../../src/register/manifest-codec.ts';
import type { RegisterPlace } from '../../../src/register/place.ts';
import { type ManifestValue, REGISTER_FORMAT, type RetentionValue } from '../../../src/register/values.ts';
import { SeededRandom } from '../seeded-random.ts';
import { epoch, manifestOf, NODE_IDS, run, VOLUME } from '../log/takeover-fixtures.ts';

const CLUSTER = 'sim-cluster';
const ALL = [...NODE_IDS, 'az1-c', 'az2-c', 'az3-c'] as NodeId[];
const FIRST_PLACE: RegisterPlace = { members: NODE_IDS, generation: 0 };
const LOSS = 0.15;
const ROUND_MS = 200;
/** The number of rounds after which a takeover gives up. */
const ROUNDS = 12;

/** A process that has an epoch and knows where the manifest register is. */
interface Writer {
  readonly epoch: Epoch;
  place: RegisterPlace;
  version: number;
  serial: number;
}

export class RegisterScenario {
  /** The violations that were found. */
  readonly faults: string[] = [];
  readonly #random: SeededRandom;
  readonly #acceptors = new Map<string, AcceptorState>();
  readonly #clients: ReadonlyMap<NodeId, StorageNodeClient>;
  readonly #registers: Registers;
  #nowMs = 0;
  /** The known past locations of each register. A search may start at any of them. */
  readonly #manifestPlaces: RegisterPlace[] = [FIRST_PLACE];
  readonly #retentionPlaces: RegisterPlace[] = [FIRST_PLACE];
  #writer: Writer | null = null;
  #deposed: Writer | null = null;
  #epochs = 0;
  /** Each value carries a serial number. The next two fields are the newest ones known to be committed. */
  #serials = 0;
  #manifest = 0;
  #retention = 0;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#clients = new Map(ALL.map((node) => [node, this.#clientOf(node)]));
    const clock: Clock = {
      now: () => ({ monotonicMs: this.#nowMs, wallMicros: this.#nowMs * 1_000 }),
      uptimeMs: () => this.#nowMs,
    };
    const timers: Pick<Timers, 'after'> = {
      after: (delayMs, then) => {
        this.#nowMs += delayMs;
        queueMicrotask(then);
        return { cancel: () => undefined };
      },
    };
    this.#registers = new Registers({
      clients: this.#clients,
      clusterId: CLUSTER,
      random: this.#random,
      clock,
      timers: timers as Timers,
    });
  }

  async step(): Promise<void> {
    const dice = this.#random.next();
    if (dice < 0.25) this.#takeOver();
    else if (dice < 0.5 && this.#writer !== null) await this.#commit(this.#writer);
    else if (dice < 0.55 && this.#deposed !== null) await this.#commitLate(this.#deposed);
    else if (dice < 0.75) await this.#changeRetention();
    else if (dice < 0.85) await this.#moveRetention();
    else this.#readRetention();
  }

  /** Starts at any known location, because the volume's name is updated late. */
  #takeOver(): void {
    const calls = new Calls();
    const term = epoch(++this.#epochs, this.#random.id(4));
    const context = { clusterId: CLUSTER, epoch: term, calls, onDeposed: () => undefined };
    const register = new ManifestRegister(context, VOLUME, this.#random.pick(this.#manifestPlaces));
    const isWon = this.#pursue(calls, register, () => register.isCommitted);
    if (!isWon) return;
    this.#manifestPlaces.push(register.place);
    const value = register.learned?.value ?? null;
    const found = value === null ? 0 : serialOf(decodeManifest(value));
    if (found < this.#manifest)
      this.faults.push(`a take-over found manifest ${found}, ${this.#manifest} was committed`);
    this.#manifest = found;
    this.#deposed = this.#writer ?? this.#deposed;
    this.#writer = null;
    const serial = ++this.#serials;
    register.propose(encodeManifest(manifestWith(serial)));
    if (!this.#pursue(calls, register, () => register.isCommitted)) return;
    this.#manifest = serial;
    this.#writer = { epoch: term, place: register.place, version: register.version, serial };
  }

  /** Returns true if `isDone` was reached within the allowed rounds. */
  #pursue(calls: Calls, requesting: { decide(): void }, isDone: () => boolean): boolean {
    try {
      for (let round = 0; round < ROUNDS && !isDone(); round += 1) {
        calls.nowMs += ROUND_MS;
        requesting.decide();
        for (let requested = calls.takeOutgoing(); requested.length > 0; requested = calls.takeOutgoing()) {
          for (const { token, node, method, body } of requested) {
            const reply = this.#exchange(node, method, body);
            if (reply === null) calls.deliver({ kind: 'unanswered', token, message: 'lost' });
            else calls.deliver({ kind: 'answered', token, body: reply as never });
          }
        }
      }
    } catch (error) {
      if (!isTidemarkError(error) || error.code === 'CORRUPT') throw error;
      return false;
    }
    return isDone();
  }

  /**
   * Commits the writer's next version. A failed one could only be retried unchanged, so a failure ends this
   * writer.
   */
  async #commit(writer: Writer): Promise<void> {
    const serial = ++this.#serials;
    const moveTo = this.#random.chance(0.5) ? this.#newPlace(writer.place) : null;
    const outcome = await this.#propose(writer, serial, moveTo);
    if (outcome === 'committed') {
      this.#manifest = serial;
      writer.serial = serial;
      writer.version += 1;
      writer.place = moveTo ?? writer.place;
      this.#manifestPlaces.push(writer.place);
    } else this.#writer = null;
  }

  async #commitLate(writer: Writer): Promise<void> {
    const moveTo = this.#random.chance(0.5) ? this.#newPlace(writer.place) : null;
    const outcome = await this.#propose(writer, ++this.#serials, moveTo);
    if (outcome === 'committed')
      this.faults.push(`epoch ${writer.epoch.number} commits after it was deposed`);
    this.#deposed = null;
  }

  async #propose(
    { epoch: term, place, version }: Writer,
    serial: number,
    moveTo: RegisterPlace | null,
  ): Promise<string> {
    const proposal = { version: version + 1, manifest: manifestWith(serial), place, moveTo };
    const { kind } = await commitManifest({
      clients: this.#clients,
      clusterId: CLUSTER,
      epoch: term,
      proposal,
    });
    return kind;
  }

  async #changeRetention(): Promise<void> {
    const serial = ++this.#serials;
    await this.#tryIt(async () => {
      const from = this.#random.pick(this.#retentionPlaces);
      const { content, place } = await this.#registers.changeVolume('retention', VOLUME, from, (current) => {
        this.#judgeRetention(current);
        return encodeRetention(retentionWith(serial));
      });
      this.#retentionPlaces.push(place);
      if (content.value !== null) this.#retention = Math.max(this.#retention, serial);
    });
  }

  async #moveRetention(): Promise<void> {
    await this.#tryIt(async () => {
      const from = this.#random.pick(this.#retentionPlaces);
      const { place } = await this.#registers.readVolume('retention', VOLUME, from);
      await this.#registers.moveVolume('retention', VOLUME, from, this.#newPlace(place));
    });
  }

  #readRetention(): void {
    const calls = new Calls();
    const term = epoch(++this.#epochs, this.#random.id(4));
    const context = { clusterId: CLUSTER, epoch: term, calls, onDeposed: () => undefined };
    const reader = new RegisterReader(context, 'retention', VOLUME, this.#random.pick(this.#retentionPlaces));
    if (this.#pursue(calls, reader, () => reader.result !== null))
      this.#judgeRetention(reader.result?.value ?? null);
  }

  #judgeRetention(value: Uint8Array | null): void {
    const found = value === null ? 0 : decodeRetention(value).windowMs;
    if (found < this.#retention)
      this.faults.push(`retention ${found} was read, ${this.#retention} was committed`);
  }

  async #tryIt(act: () => Promise<void>): Promise<void> {
    try {
      await act();
    } catch (error) {
      if (!isTidemarkError(error, 'NO_QUORUM')) throw error;
    }
  }

  #newPlace(from: RegisterPlace): RegisterPlace {
    const rest = [...ALL];
    const members = Array.from(
      { length: 6 },
      () => rest.splice(this.#random.below(rest.length), 1)[0] as NodeId,
    );
    return { members, generation: from.generation + 1 };
  }

  #clientOf(nodeId: NodeId): StorageNodeClient {
    const call = async (method: string, request: unknown): Promise<unknown> => {
      const reply = this.#exchange(nodeId, method, request);
      if (reply === null) throw new TidemarkError('UNAVAILABLE', 'lost');
      return reply;
    };
    return { nodeId, call } as unknown as StorageNodeClient;
  }

  /** Returns null if the request or its reply was lost. */
  #exchange(node: NodeId, method: string, request: unknown): unknown {
    if (this.#random.chance(LOSS)) return null;
    const { key, ...body } = request as { key: string } & Parameters<typeof accept>[1];
    const at = `${node} ${key}`;
    const state = this.#acceptors.get(at) ?? EMPTY_ACCEPTOR;
    const after = method === 'registerPrepare' ? prepare(state, body.ballot) : accept(state, body);
    this.#acceptors.set(at, after.state);
    return this.#random.chance(LOSS) ? null : after.reply;
  }
}

function manifestWith(serial: number): ManifestValue {
  return manifestOf([{ ...run(0, 1, null), openedAtMicros: serial }]);
}

function serialOf({ runs }: ManifestValue): number {
  return runs[0]?.openedAtMicros ?? 0;
}

function retentionWith(serial: number): RetentionValue {
  return {
    format: REGISTER_FORMAT,
    volume: VOLUME,
    floor: toLsn(0),
    windowMs: serial,
    dropped: false,
    pins: [],
  };
}
