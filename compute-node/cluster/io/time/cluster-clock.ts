/**
 * The clock of a compute node. Its wall time is the machine's while that is near the cluster's time, and otherwise the
 * cluster's. Every part of the node stamps and expires by this clock, so none needs its own defence against a wrong one.
 *
 * The cluster's time is kept as an origin plus the steady time, which is the monotonic time plus the machine's suspensions.
 *
 * Invariants
 * 1. Only the median of at least four metadata nodes moves the origin, and only if it excludes it. So a slow
 *    response changes nothing, and neither does a tie between two zones.
 * 2. A jump of the machine's clock has no effect until a measurement confirms it.
 * 3. A node does not start without a measurement (`confirm`).
 */
import type { Logger } from '../../../../src/adapters/logger.ts';
import type { Clock, Now, Timer, Timers } from '../../../../src/env/env.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import { WRITE_QUORUM } from '../../../../src/quorum/quorum.ts';
import { clockOffsetText, MAX_CLOCK_OFFSET_MS } from '../../../../src/timeline/clock-skew.ts';
import {
  medianOf,
  nearestIn,
  readStorageTime,
  type TimeRange,
  type TimeSources,
  tooFewTimes,
} from './storage-times.ts';
import { acceptorsOf, type RegisterMembers } from '../../metadata-nodes.ts';

/** Clocks drift by a few milliseconds in this time. */
const MEASURE_INTERVAL_MS = 30_000;
/** The storage nodes have just let the node join, so only a busy machine or a lost message needs a second attempt. */
const START_ATTEMPTS = 5;
const MAX_OFFSET_MICROS = MAX_CLOCK_OFFSET_MS * 1_000;
/** A jump or a suspension must be noticed before it counts as an offset. */
const JUMP_MICROS = MAX_OFFSET_MICROS / 2;

interface ClusterClockOptions extends TimeSources {
  readonly timers: Timers;
  readonly machine: Clock;
  readonly computeId: string;
  /** The six metadata nodes. No zone has more than two of them. */
  readonly voters: RegisterMembers;
  readonly logger: Logger;
}

export interface ClockOffset {
  readonly kind: 'compute' | 'storage';
  readonly node: string;
  /** How far the node's clock is ahead of the cluster's time, at least. It is negative if the clock is behind. */
  readonly offsetMs: number;
  /** Null while the offset is harmless. */
  readonly warning: string | null;
}

export class ClusterClock implements Clock {
  readonly #options: ClusterClockOptions;
  readonly #timer: Timer;
  /** The origins that fit each storage node's last response. */
  readonly #origins = new Map<NodeId, TimeRange>();
  /** The nodes whose wrong clocks have been logged. */
  readonly #warned = new Set<string>();
  /** The cluster's time when the steady time was 0. */
  #originMicros: number;
  #suspendedMs = 0;
  /** The lead of the machine's other clocks over its monotonic one, as of the last jump. */
  #leads: { readonly wallMicros: number; readonly uptimeMs: number };
  #measurementsBegun = 0;
  #measurementApplied = 0;
  #hasQuorumResponded = false;
  #isClosed = false;

  constructor(options: ClusterClockOptions) {
    this.#options = options;
    const now = options.machine.now();
    this.#leads = { wallMicros: wallLeadOf(now), uptimeMs: this.uptimeMs() - now.monotonicMs };
    this.#originMicros = this.#leads.wallMicros;
    this.#timer = options.timers.every(MEASURE_INTERVAL_MS, () => void this.measure());
    void this.measure();
  }

  now(): Now {
    const now = this.#readMachine();
    const offsetMicros = this.#offsetMicrosAt(now);
    if (Math.abs(offsetMicros) <= MAX_OFFSET_MICROS) return now;
    return { ...now, wallMicros: now.wallMicros - offsetMicros, machineMicros: now.wallMicros };
  }

  /** Returns the wall time in whole milliseconds. */
  nowMs(): number {
    return Math.floor(this.now().wallMicros / 1_000);
  }

  uptimeMs(): number {
    return this.#options.machine.uptimeMs();
  }

  /** This node's offset comes first. Storage nodes that did not tell their time are left out. */
  get offsets(): readonly ClockOffset[] {
    const origin = this.#originMicros;
    return [
      offsetOf('compute', this.#options.computeId, this.#offsetMicrosAt(this.#readMachine())),
      ...[...this.#origins].map(([node, range]) =>
        offsetOf('storage', node, nearestIn(range, origin) - origin),
      ),
    ];
  }

  /** Resolves when the clock may be used. Rejects with NO_QUORUM. */
  async confirm(): Promise<void> {
    // The first measurement includes the time to connect, so a correction that it made is too coarse.
    if (this.#hasQuorumResponded && this.now().machineMicros === undefined) return;
    for (let attempt = 0; attempt < START_ATTEMPTS; attempt += 1) {
      await this.measure();
      if (this.#hasQuorumResponded) return;
    }
    throw tooFewTimes(
      acceptorsOf(this.#options.voters).members.filter((node) => this.#origins.has(node)).length,
    );
  }

  /** Reads all storage nodes' clocks. It resolves as soon as four voters agree, so that a silent node delays nothing. */
  measure(): Promise<void> {
    const { clients } = this.#options;
    const voters = acceptorsOf(this.#options.voters).members;
    const number = ++this.#measurementsBegun;
    const votes: TimeRange[] = [];
    let responses = 0;
    let pending = voters.length;
    for (const node of clients.keys()) if (!voters.includes(node)) void this.#readOrigin(node);
    return new Promise((resolve) => {
      const onResult = (result: TimeRange | 'untold' | 'silent'): void => {
        pending -= 1;
        if (result !== 'silent') responses += 1;
        if (typeof result !== 'string') votes.push(result);
        const hasQuorum = votes.length >= WRITE_QUORUM;
        if (pending > 0 && !(hasQuorum && agree(votes))) return;
        if (hasQuorum && number >= this.#measurementApplied) {
          this.#measurementApplied = number;
          this.#originMicros = this.#originIn(medianOf(votes));
          if (pending === 0) this.#logChanges();
        }
        this.#hasQuorumResponded ||= responses >= WRITE_QUORUM;
        resolve();
      };
      for (const node of voters) void this.#readOrigin(node).then(onResult);
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#timer.cancel();
  }

  async #readOrigin(node: NodeId): Promise<TimeRange | 'untold' | 'silent'> {
    if (this.#isClosed) return 'silent';
    const sentMicros = this.#steadyMicrosAt(this.#readMachine());
    const micros = await readStorageTime(this.#options, node);
    if (!micros) {
      this.#origins.delete(node);
      return micros === null ? 'silent' : 'untold';
    }
    const range = {
      earliest: micros - this.#steadyMicrosAt(this.#readMachine()),
      latest: micros - sentMicros,
    };
    this.#origins.set(node, range);
    return range;
  }

  /** Once the kept time is refuted, the machine's clock is the better guess, because all clocks may have been set together. */
  #originIn(median: TimeRange): number {
    const nearest = nearestIn(median, this.#originMicros);
    if (Math.abs(nearest - this.#originMicros) <= MAX_OFFSET_MICROS) return nearest;
    return nearestIn(median, this.#originMicros + this.#offsetMicrosAt(this.#readMachine()));
  }

  #logChanges(): void {
    const { logger } = this.#options;
    for (const { kind, node, offsetMs, warning } of this.offsets) {
      const who = `${kind} node ${node}`;
      if (warning === null && this.#warned.delete(who))
        logger.log('info', `the clock of ${who} is right again`);
      if (warning === null || this.#warned.has(who)) continue;
      this.#warned.add(who);
      logger.log('warn', warning, { offsetMs, nextStep: 'Synchronize the clocks, for example with NTP.' });
    }
  }

  /** A suspension looks like a jump of the wall clock. Only the uptime tells them apart, and it is slow to read. */
  #readMachine(): Now {
    const now = this.#options.machine.now();
    if (Math.abs(wallLeadOf(now) - this.#leads.wallMicros) <= JUMP_MICROS) return now;
    const uptimeMs = this.uptimeMs() - now.monotonicMs;
    this.#suspendedMs += Math.max(0, uptimeMs - this.#leads.uptimeMs);
    this.#leads = { wallMicros: wallLeadOf(now), uptimeMs };
    this.#options.timers.soon(() => void this.measure());
    return now;
  }

  #steadyMicrosAt({ monotonicMs }: Now): number {
    return (monotonicMs + this.#suspendedMs) * 1_000;
  }

  #offsetMicrosAt(now: Now): number {
    return Math.round(now.wallMicros - this.#originMicros - this.#steadyMicrosAt(now));
  }
}

function wallLeadOf({ wallMicros, monotonicMs }: Now): number {
  return wallMicros - monotonicMs * 1_000;
}

function agree(ranges: readonly TimeRange[]): boolean {
  return ranges.every(({ earliest }) => ranges.every(({ latest }) => earliest - latest <= MAX_OFFSET_MICROS));
}

function offsetOf(kind: ClockOffset['kind'], node: string, micros: number): ClockOffset {
  const offsetMs = Math.round(micros / 1_000);
  const text = clockOffsetText(offsetMs);
  return {
    kind,
    node,
    offsetMs,
    warning: text && `the clock of ${kind} node ${node} is ${text} the cluster's time`,
  };
}
