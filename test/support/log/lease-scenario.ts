/**
 * Writers take one volume from each other while storage nodes restart. Each writer's read lease
 * (compute-node/log/write/lease.ts) rests on the promises of six nodes (storage-node/core/api/leases.ts).
 * Messages are delayed and clocks drift. Once a newer writer has opened, no older one may still hold a lease,
 * because it would serve stale data to strong reads.
 */
import { ReadLease } from '../../../compute-node/log/write/lease.ts';
import { CLOCK_RATE_ERROR } from '../../../src/base/limits.ts';
import { compareEpochs, type Epoch, NO_EPOCH, sameEpoch } from '../../../src/log/epoch.ts';
import type { NodeId, PgIndex, VolumeId } from '../../../src/log/lsn.ts';
import { QuorumSet } from '../../../src/quorum/quorum-set.ts';
import { WRITE_QUORUM } from '../../../src/quorum/quorum.ts';
import { Leases } from '../../../storage-node/core/api/leases.ts';
import { SeededRandom } from '../seeded-random.ts';

const VOLUME = 'vol00000' as VolumeId;
const PG = 0 as PgIndex;
const SIX = ['a', 'b', 'c', 'd', 'e', 'f'] as NodeId[];
const TERM_MS = 1_000;
const LONGEST_STEP_MS = 60;
const LONGEST_WAY_MS = 300;

interface Clock {
  /** The clock's speed relative to world time. */
  readonly rate: number;
}

interface Node extends Clock {
  readonly id: NodeId;
  leases: Leases;
  /** The promise is durable, so it survives a restart. */
  promised: Epoch;
}

interface Writer extends Clock {
  readonly epoch: Epoch;
  readonly lease: ReadLease;
  readonly acknowledged: Set<NodeId>;
  sequence: number;
}

export class LeaseScenario {
  /** The violations that were found. */
  readonly faults: string[] = [];
  /** The number of writers that have opened the volume. */
  opened = 0;
  /** The number of steps in which a writer held a lease. */
  held = 0;
  readonly #random: SeededRandom;
  readonly #nodes: readonly Node[];
  readonly #writers: Writer[] = [];
  #onTheirWay: { readonly atMs: number; readonly arrive: () => void }[] = [];
  #nowMs = 0;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#nodes = SIX.map((id) => ({
      id,
      rate: this.#anyRate(),
      leases: new Leases(TERM_MS, 0, true),
      promised: NO_EPOCH,
    }));
    this.#challenge();
  }

  step(): void {
    this.#nowMs += 1 + this.#random.below(LONGEST_STEP_MS);
    if (this.#random.chance(0.08)) this.#restart(this.#random.pick(this.#nodes));
    if (this.#random.chance(0.02) && this.#isOpen(this.#newest)) this.#challenge();
    if (!this.#isOpen(this.#newest)) this.#install(this.#newest);
    for (const writer of this.#writers) if (this.#isOpen(writer)) this.#heartbeat(writer);
    this.#deliver();
    this.#judge();
  }

  get #newest(): Writer {
    return this.#writers.at(-1) as Writer;
  }

  #isOpen({ acknowledged }: Writer): boolean {
    return acknowledged.size >= WRITE_QUORUM;
  }

  #challenge(): void {
    const epoch = { number: this.#writers.length + 1, writerId: 'w' };
    this.#writers.push({
      epoch,
      rate: this.#anyRate(),
      lease: new ReadLease(epoch, () => new QuorumSet([SIX]), TERM_MS),
      acknowledged: new Set(),
      sequence: 0,
    });
  }

  #restart(node: Node): void {
    node.leases = new Leases(TERM_MS, this.#timeOf(node), false);
  }

  /** Retried at every step. A node promises immediately, but delays its acknowledgement. */
  #install(writer: Writer): void {
    for (const node of this.#nodes) {
      this.#send(() => {
        if (compareEpochs(writer.epoch, node.promised) < 0) return;
        node.promised = writer.epoch;
        if (node.leases.heldUntilMs(VOLUME, writer.epoch) > this.#timeOf(node)) return;
        this.#send(() => {
          if (!this.#isOpen(writer)) writer.acknowledged.add(node.id);
          if (this.#isOpen(writer)) this.opened = Math.max(this.opened, writer.epoch.number);
        });
      });
    }
  }

  #heartbeat(writer: Writer): void {
    const { epoch, lease } = writer;
    writer.sequence += 1;
    const sent = { sequence: writer.sequence, sentAt: this.#readingOf(writer) };
    for (const node of this.#nodes) {
      this.#send(() => {
        if (!sameEpoch(epoch, node.promised)) return;
        const granted = node.leases.grant(VOLUME, epoch, this.#timeOf(node));
        const pgs = [{ pg: PG, scl: 0 as never, verified: true, configVersion: 1, backlogBytes: 0 }];
        this.#send(() =>
          lease.onGrant(node.id, sent, { volume: VOLUME, epoch, granted, pgs, refusal: null }),
        );
      });
    }
  }

  #send(arrive: () => void): void {
    const wayMs = this.#random.chance(0.1) ? this.#random.below(LONGEST_WAY_MS) : this.#random.below(5);
    if (this.#random.chance(0.95)) this.#onTheirWay.push({ atMs: this.#nowMs + wayMs, arrive });
  }

  #deliver(): void {
    for (;;) {
      const due = this.#onTheirWay.filter(({ atMs }) => atMs <= this.#nowMs);
      if (due.length === 0) return;
      this.#onTheirWay = this.#onTheirWay.filter(({ atMs }) => atMs > this.#nowMs);
      for (const { arrive } of due) arrive();
    }
  }

  #judge(): void {
    for (const writer of this.#writers) {
      if (!writer.lease.isHeld(this.#readingOf(writer))) continue;
      this.held += 1;
      if (writer.epoch.number < this.opened)
        this.faults.push(
          `writer ${writer.epoch.number} holds a lease at ${this.#nowMs} ms, and ${this.opened} is open`,
        );
    }
  }

  /** Any two clocks differ by no more than a lease allows for. */
  #anyRate(): number {
    return 1 + (this.#random.next() - 0.5) * CLOCK_RATE_ERROR;
  }

  #timeOf({ rate }: Clock): number {
    return this.#nowMs * rate;
  }

  #readingOf(clock: Clock) {
    const nowMs = this.#timeOf(clock);
    return { monotonicMs: nowMs, wallMs: nowMs, uptimeMs: nowMs };
  }
}
