/**
 * Advances the history window of volumes that no compute node has open. It also sends storage nodes the
 * retention values that no writer sends: those of closed volumes, and those that only lost a pin. Every
 * compute node checks every volume periodically, without opening it.
 *
 * Invariants
 * 1. The GC horizon of an open volume is left to its writer, which knows its readers.
 * 2. The horizon rises only to what was durable a whole window ago, by the monotonic clock or by WindowClock.
 * 3. A storage node gets a retention value only if it has installed a manifest that was read after the value.
 *    A node that missed a backtrack would otherwise collect the pages that the volume went back to.
 * 4. The horizon never enters a span. A takeover may have to continue from the state before it.
 */
import { compareEpochs, NO_EPOCH } from '../../src/log/epoch.ts';
import { type Lsn, NO_LSN, type NodeId, type VolumeId } from '../../src/log/lsn.ts';
import type { SegmentStatus } from '../../src/messages/status.ts';
import { QuorumSet } from '../../src/quorum/quorum-set.ts';
import { encodeRetention } from '../../src/register/codec.ts';
import type { ManifestValue, RetentionValue } from '../../src/register/values.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import { stateAt, stateThrough } from '../log/read/io/find-commit.ts';
import type { RequestOptions } from '../log/read/io/segment-request.ts';
import { WindowClock } from '../log/write/io/window-clock.ts';
import { FloorWindow } from '../log/write/writer-floor.ts';
import type { ComputeContext } from './context.ts';
import { PeriodicTask } from './periodic-task.ts';
import { changeRetention } from './pins.ts';
import { readManifest, readRetention } from '../cluster/io/volume-registers.ts';

const TICK_MS = 1_000;
/** The interval between listings of the volumes, and between checks of a volume with nothing to expire. */
const LIST_INTERVAL_MS = 60_000;
/** The GC horizon of a closed volume lags by at most two check intervals. */
const CHECKS_PER_WINDOW = 24;
const CALL_TIMEOUT_MS = 2_000;

interface Watched {
  named: NamedVolume;
  dueAtMs: number;
  /** The newest state that a storage node has reported as durable. */
  vdl: Lsn;
  readonly samples: FloorWindow;
  clock: WindowClock | null;
}

/** The volume's segments on each storage node that responded. */
type Reports = ReadonlyMap<NodeId, readonly SegmentStatus[]>;

export class HistoryExpiry {
  readonly #context: ComputeContext;
  readonly #watched = new Map<VolumeId, Watched>();
  readonly #task: PeriodicTask;
  #listAtMs: number;

  constructor(context: ComputeContext) {
    this.#context = context;
    this.#listAtMs = this.#nowMs() + LIST_INTERVAL_MS / 4;
    this.#task = new PeriodicTask(context, {
      intervalMs: TICK_MS,
      failure: 'could not expire old history',
      work: () => this.#tick(),
    });
  }

  /** Schedules an immediate check, because the volume's window or pins have changed. */
  checkSoon(named: NamedVolume): void {
    this.#watch(named).dueAtMs = 0;
  }

  stop(): void {
    void this.#task.stop();
  }

  #watch(named: NamedVolume): Watched {
    const watched = this.#watched.get(named.volume) ?? {
      named,
      dueAtMs: 0,
      vdl: NO_LSN,
      samples: new FloorWindow(NO_LSN, Number.NEGATIVE_INFINITY),
      clock: null,
    };
    watched.named = named;
    this.#watched.set(named.volume, watched);
    return watched;
  }

  async #tick(): Promise<void> {
    if (this.#nowMs() >= this.#listAtMs) await this.#task.attempt(() => this.#list());
    for (const watched of this.#watched.values()) {
      if (this.#task.isStopped || this.#nowMs() < watched.dueAtMs) continue;
      const retryAtMs = this.#nowMs() + LIST_INTERVAL_MS;
      watched.dueAtMs = retryAtMs;
      await this.#task.attempt(async () => {
        const pauseMs = await this.#check(watched);
        // `checkSoon` may have been called meanwhile.
        if (watched.dueAtMs === retryAtMs) watched.dueAtMs = this.#nowMs() + pauseMs;
      });
    }
  }

  async #list(): Promise<void> {
    this.#listAtMs = this.#nowMs() + LIST_INTERVAL_MS;
    const gone = new Set(this.#watched.keys());
    for (const named of await this.#context.directory.list()) gone.delete(this.#watch(named).named.volume);
    for (const volume of gone) this.#watched.delete(volume);
  }

  /** Returns the pause until the next check. */
  async #check(watched: Watched): Promise<number> {
    const { named } = watched;
    const { registers } = this.#context.directory;
    let retention = await readRetention(registers, named);
    if (retention.dropped) return LIST_INTERVAL_MS;
    let manifest = await readManifest(registers, named);
    const reports = await this.#reports(manifest);
    const current = [...reports.values()].flat().filter((segment) => hasInstalled(segment, manifest));
    const settled = current.reduce((highest, { vdl }) => Math.max(highest, vdl), 0) as Lsn;
    if (settled > watched.vdl)
      watched.vdl = Math.max(watched.vdl, await stateThrough(this.#request, manifest, settled)) as Lsn;
    let isWaiting = false;
    if (watched.vdl > retention.floor) {
      const floor = await this.#windowStart(watched, manifest, retention.windowMs);
      const isClosed = await this.#isClosed(named, floor, retention.windowMs);
      if (isClosed && floor > retention.floor) {
        retention = await this.#raise(named, floor, retention.windowMs);
        manifest = await readManifest(registers, named);
      }
      isWaiting = isClosed && watched.vdl > retention.floor;
    }
    if (retention.floor > NO_LSN && !(await this.#send(retention, manifest, reports)))
      return LIST_INTERVAL_MS;
    return Math.max(isWaiting ? 0 : LIST_INTERVAL_MS, retention.windowMs / CHECKS_PER_WINDOW);
  }

  /** Returns the LSN that was durable a whole window ago (invariant 2). */
  async #windowStart(watched: Watched, manifest: ManifestValue, windowMs: number): Promise<Lsn> {
    const { samples, vdl } = watched;
    const now = this.#context.clock.now();
    samples.onDurable(vdl, now.monotonicMs, windowMs);
    const sampled = samples.floorAt(now.monotonicMs, windowMs, vdl) ?? NO_LSN;
    if (sampled === vdl) return vdl;
    const at = (micros: number) => stateAt(this.#request, manifest, vdl, micros);
    watched.clock ??= await WindowClock.of(now, async (micros) => (await at(micros))?.micros ?? null);
    const stamped = await at(watched.clock.windowStartMicros(now, windowMs));
    return Math.max(sampled, Math.min(vdl, stamped?.lsn ?? NO_LSN)) as Lsn;
  }

  /**
   * Returns true if the volume is open nowhere (invariant 1). A writer on this node is given the window's
   * start, which may lie before its epoch.
   */
  async #isClosed(named: NamedVolume, windowStart: Lsn, windowMs: number): Promise<boolean> {
    const { volumes } = this.#context;
    const opened = volumes.opened().find(({ log }) => log.volume === named.volume);
    opened?.log.past.noteWindowStart(windowStart, windowMs);
    const isRead = volumes.openPointsInTime().some(({ log }) => log.volume === named.volume);
    return opened === undefined && !isRead && (await volumes.findPrimary(named)) === null;
  }

  #raise(named: NamedVolume, floor: Lsn, windowMs: number): Promise<RetentionValue> {
    return changeRetention(this.#context.directory.registers, named, (current) =>
      // The window may have been extended meanwhile.
      current.windowMs > windowMs || current.floor >= floor ? null : { ...current, floor },
    );
  }

  /**
   * Sends the value where invariant 3 allows. Returns true if all of the volume's storage nodes have it now.
   */
  async #send(retention: RetentionValue, manifest: ManifestValue, reports: Reports): Promise<boolean> {
    const { clients, directory } = this.#context;
    const { clusterId } = directory.cluster;
    const request = { clusterId, volume: manifest.volume, retention: encodeRetention(retention) };
    const sent = nodesOf(manifest).map(async (node) => {
      const members = reports.get(node)?.filter(({ isBase }) => !isBase) ?? [];
      if (members.length === 0 || !members.every((segment) => hasInstalled(segment, manifest))) return false;
      const reply = await clients.get(node)?.call('tellRetention', request, { timeoutMs: CALL_TIMEOUT_MS });
      return reply?.refusal === null;
    });
    return (await Promise.allSettled(sent)).every((result) => result.status === 'fulfilled' && result.value);
  }

  async #reports(manifest: ManifestValue): Promise<Reports> {
    const { clients, directory } = this.#context;
    const request = { clusterId: directory.cluster.clusterId, onlyVolume: manifest.volume };
    const reports = new Map<NodeId, readonly SegmentStatus[]>();
    await Promise.allSettled(
      nodesOf(manifest).map(async (node) => {
        const status = await clients.get(node)?.call('status', request, { timeoutMs: CALL_TIMEOUT_MS });
        // The first release reports all volumes.
        reports.set(node, status?.segments.filter(({ volume }) => volume === manifest.volume) ?? []);
      }),
    );
    return reports;
  }

  get #request(): RequestOptions {
    const { clients, clock, timers, directory } = this.#context;
    return { clients, clusterId: directory.cluster.clusterId, clock, timers };
  }

  #nowMs(): number {
    return this.#context.clock.now().monotonicMs;
  }
}

function nodesOf({ pgs }: ManifestValue): readonly NodeId[] {
  return [...new Set(pgs.flatMap((config) => QuorumSet.of(config).nodes))];
}

/** Compares only the epochs, because runs change only with the epoch. */
function hasInstalled({ installedEpoch }: SegmentStatus, { epoch }: ManifestValue): boolean {
  return compareEpochs(installedEpoch ?? NO_EPOCH, epoch) === 0;
}
