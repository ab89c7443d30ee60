/**
 * Keeps the table of names current, so that a request can check its tenant without a round trip. Each heartbeat reply
 * says when the storage node last changed a name, and the table is refreshed only if that is news.
 *
 * Invariant: the table is confirmed as of a time if a refresh began then, or if four storage nodes have since held nothing that
 * it lacks. A newer committed value would be on two of them.
 */
import { isTidemarkError } from '../../../../src/base/errors.ts';
import type { Clock } from '../../../../src/env/env.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import type { HeartbeatReply } from '../../../../src/messages/heartbeats.ts';
import { WRITE_QUORUM } from '../../../../src/quorum/quorum.ts';
import { TENANT_TERM_MS, type Tenant } from '../../../../src/register/tenant.ts';
import { type ClockReading, machineMsOf, readClocks } from '../../clock-readings.ts';
import type { NameTable } from '../listing/name-table.ts';
import { acceptorsOf, type RegisterMembers } from '../../metadata-nodes.ts';

/** A confirmation of this age is renewed, by a heartbeat or else by a refresh. */
const RENEW_AFTER_MS = 150;
/** In a cluster without stored tenants, a node that serves nothing stops its heartbeats this long after its last check. */
const IDLE_AFTER_MS = 10_000;

export interface TenantOptions {
  readonly table: NameTable;
  readonly members: RegisterMembers;
  readonly clock: Clock;
}

export class TenantCache {
  /** Returns true while the node serves reads that need no volume to be open here. */
  isServing: () => boolean = () => false;
  readonly #options: TenantOptions;
  /** For each storage node, when the last heartbeat was sent whose reply had no news. */
  readonly #quietSince = new Map<NodeId, ClockReading>();
  #confirmedAt: ClockReading | null = null;
  #nextRefreshMs = Number.NEGATIVE_INFINITY;
  #hasSeenTenant = false;
  #isUsed = false;
  #usedAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: TenantOptions) {
    this.#options = options;
    this.onChange(() => {
      this.#hasSeenTenant = true;
    });
  }

  /** Catches up with every change that was committed before the call. Rejects with NO_QUORUM. */
  async refresh(): Promise<void> {
    const startedAt = readClocks(this.#options.clock);
    await this.#options.table.refresh();
    this.#confirm(startedAt);
  }

  /** Returns the newest stored state that this node has seen, or null if the name stores none or is free. */
  known(name: string): Tenant | null {
    this.#isUsed = true;
    return this.#options.table.get(name)?.tenant ?? null;
  }

  /** Returns true if `known` has every change that was committed more than TENANT_TERM_MS ago. */
  isFresh(): boolean {
    this.#isUsed = true;
    return this.#ageMs() < TENANT_TERM_MS;
  }

  /** Calls `listener` whenever `known` changes. */
  onChange(listener: (name: string, tenant: Tenant | null) => void): void {
    this.#options.table.onChange((name, named, before) => {
      if (JSON.stringify(named?.tenant) !== JSON.stringify(before?.tenant))
        listener(name, named?.tenant ?? null);
    });
  }

  needsHeartbeat(): boolean {
    const { monotonicMs } = this.#options.clock.now();
    if (this.#isUsed) this.#usedAtMs = monotonicMs;
    this.#isUsed = false;
    const isNeeded = this.#hasSeenTenant || monotonicMs - this.#usedAtMs < IDLE_AFTER_MS || this.isServing();
    return isNeeded && this.#ageMs() >= RENEW_AFTER_MS;
  }

  onHeartbeat(node: NodeId, sentAt: ClockReading, { incarnation, names }: HeartbeatReply): void {
    const { members } = acceptorsOf(this.#options.members);
    for (const quiet of this.#quietSince.keys()) if (!members.includes(quiet)) this.#quietSince.delete(quiet);
    if (names == null || !members.includes(node)) return;
    const stamp = this.#options.table.scanned.get(node);
    const isScanned = stamp?.incarnation === incarnation && stamp.change >= names.lastChange;
    if (isScanned) this.#noteQuiet(node, sentAt);
    else if (this.#ageMs() >= RENEW_AFTER_MS) void this.#refreshInBackground();
  }

  /** The wall clock also counts the time for which the machine was suspended. */
  #ageMs(): number {
    const { clock } = this.#options;
    if (this.#confirmedAt === null) return Number.POSITIVE_INFINITY;
    const now = clock.now();
    return Math.max(
      now.monotonicMs - this.#confirmedAt.monotonicMs,
      machineMsOf(now) - this.#confirmedAt.wallMs,
    );
  }

  #noteQuiet(node: NodeId, sentAt: ClockReading): void {
    this.#quietSince.set(node, sentAt);
    const newestFirst = [...this.#quietSince.values()].sort((a, b) => b.monotonicMs - a.monotonicMs);
    const since = newestFirst[WRITE_QUORUM - 1];
    if (since !== undefined) this.#confirm(since);
  }

  #confirm(at: ClockReading): void {
    if (this.#confirmedAt === null || at.monotonicMs > this.#confirmedAt.monotonicMs) this.#confirmedAt = at;
  }

  async #refreshInBackground(): Promise<void> {
    const { monotonicMs } = this.#options.clock.now();
    if (monotonicMs < this.#nextRefreshMs) return;
    this.#nextRefreshMs = Number.POSITIVE_INFINITY;
    try {
      await this.refresh();
    } catch (error) {
      // The cache stays unconfirmed, and a later heartbeat causes another attempt.
      if (!isTidemarkError(error)) throw error;
    } finally {
      this.#nextRefreshMs = monotonicMs + RENEW_AFTER_MS;
    }
  }
}
