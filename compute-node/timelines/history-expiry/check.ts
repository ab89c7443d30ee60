/**
 * Advances the history window of volumes that no compute node has open. It also sends storage nodes the
 * retention values that no writer sends: those of closed volumes, and those that only lost a pin. A check
 * normally does not open the volume, and relies on nothing that the listing has cached.
 *
 * Invariants
 * 1. The GC horizon of an open volume is left to its writer, which knows its readers.
 * 2. The horizon rises only to what was durable a whole window ago, by the monotonic clock or by WindowClock.
 * 3. A storage node gets a retention value only if it has installed a manifest that was read after the value.
 *    A node that missed a backtrack would otherwise collect the pages that the volume went back to.
 * 4. The horizon never enters a span. A takeover may have to continue from the state before it. Only a takeover
 *    lets the records of an unfinished span expire, so such a volume is opened.
 */
import { compareEpochs, NO_EPOCH } from '../../../src/log/epoch.ts';
import { type Lsn, NO_LSN, type NodeId } from '../../../src/log/lsn.ts';
import { isInside } from '../../../src/log/span.ts';
import type { SegmentStatus } from '../../../src/messages/status.ts';
import { QuorumSet } from '../../../src/quorum/quorum-set.ts';
import { decodeRetention, encodeRetention } from '../../../src/register/codec.ts';
import { placeOf } from '../../../src/register/place.ts';
import type { ManifestValue, RetentionValue } from '../../../src/register/values.ts';
import type { NamedVolume } from '../../cluster/io/directory.ts';
import { stateAt, stateThrough } from '../../log/read/io/find-commit.ts';
import type { RequestOptions } from '../../log/read/io/segment-request.ts';
import { WindowClock } from '../../log/write/io/window-clock.ts';
import type { ExpiryContext } from './context.ts';
import { changeRetention } from '../pins/pins.ts';
import { readManifest } from '../../cluster/io/volume-registers.ts';
import type { WatchedHistory } from './watched-history.ts';
import { readStatuses } from '../../cluster/io/status/read-statuses.ts';

const CALL_TIMEOUT_MS = 2_000;

/** The volume's segments on each storage node that responded. */
type Reports = ReadonlyMap<NodeId, readonly SegmentStatus[]>;

/** Shows which storage nodes did not get the retention value. */
export interface Sent {
  /** The nodes that did not respond. */
  readonly missing: readonly NodeId[];
  /** True if a node that responded cannot take the value yet. */
  readonly isRefused: boolean;
}

export class HistoryCheck {
  readonly #context: ExpiryContext;

  constructor(context: ExpiryContext) {
    this.#context = context;
  }

  /** Returns null if the volume is dropped. */
  async run(watched: WatchedHistory): Promise<Sent | null> {
    const { named } = watched;
    const { clock, directory } = this.#context;
    const { registers } = directory;
    const { value } = (await registers.readVolume('retention', named.volume, placeOf(named))).content;
    let retention = value && decodeRetention(value);
    if (retention === null || retention.dropped) return null;
    let manifest = await readManifest(registers, named);
    watched.noteRegisters(retention, manifest);
    const reports = await this.#reports(manifest);
    const current = [...reports.values()].flat().filter((segment) => hasInstalled(segment, manifest));
    const settled = current.reduce((highest, { vdl }) => Math.max(highest, vdl), 0) as Lsn;
    const now = clock.now();
    watched.noteSettled(settled, now);
    if (watched.hasHistory && current.length > 0) {
      const sampled = watched.sampledAt(now);
      let floor = sampled > retention.floor ? await stateThrough(this.#request, manifest, sampled) : NO_LSN;
      if (sampled < settled)
        floor = Math.max(floor, await this.#stampedStart(watched, manifest, settled)) as Lsn;
      watched.isOpen = !(await this.#isClosed(named, floor, retention.windowMs));
      watched.needsSurvey ||= watched.isOpen;
      if (!watched.isOpen && floor > retention.floor) {
        retention = await this.#raise(named, floor, retention.windowMs);
        manifest = await readManifest(registers, named);
        watched.noteRegisters(retention, manifest);
      }
      if (!isInside(manifest.span, settled)) {
        if (retention.floor >= floor) watched.expiredThrough = sampled;
      } else if (!watched.isOpen && sampled > manifest.span.afterLsn)
        await this.#context.volumes.get(named.name);
    }
    if (retention.floor === NO_LSN) return { missing: [], isRefused: false };
    const missing = nodesOf(manifest).filter((node) => !reports.has(node));
    return { missing, isRefused: !(await this.#send(retention, manifest, reports)) };
  }

  /** Returns the state at the window's start by WindowClock (invariant 2). */
  async #stampedStart(watched: WatchedHistory, manifest: ManifestValue, settled: Lsn): Promise<Lsn> {
    const now = this.#context.clock.now();
    const vdl = await stateThrough(this.#request, manifest, settled);
    const at = (micros: number) => stateAt(this.#request, manifest, vdl, micros);
    if (watched.clock === null) {
      // The clock may run from the first report only if every timestamp existed by then.
      const since = watched.first?.settled === watched.settled ? watched.first.at : now;
      watched.clock = await WindowClock.of(since, async (micros) => (await at(micros))?.micros ?? null);
    }
    const stamped = await at(watched.clock.windowStartMicros(now, watched.windowMs));
    return Math.min(vdl, stamped?.lsn ?? NO_LSN) as Lsn;
  }

  /**
   * Returns true if the volume is open nowhere (invariant 1). A writer on this node is given the window's
   * start, which may lie before its epoch.
   */
  async #isClosed(named: NamedVolume, windowStart: Lsn, windowMs: number): Promise<boolean> {
    const { volumes } = this.#context;
    volumes.withId(named.volume)?.log.past.noteWindowStart(windowStart, windowMs);
    return !volumes.isRead(named.volume) && (await volumes.findPrimary(named)) === null;
  }

  #raise(named: NamedVolume, floor: Lsn, windowMs: number): Promise<RetentionValue> {
    return changeRetention(this.#context.directory.registers, named, (current) =>
      // The window may have been extended meanwhile.
      current.windowMs > windowMs || current.floor >= floor ? null : { ...current, floor },
    );
  }

  /**
   * Sends the value where invariant 3 allows. Returns true if all nodes that reported a segment have it now.
   */
  async #send(retention: RetentionValue, manifest: ManifestValue, reports: Reports): Promise<boolean> {
    const { clients, directory } = this.#context;
    const { clusterId } = directory.cluster;
    const request = { clusterId, volume: manifest.volume, retention: encodeRetention(retention) };
    const sent = nodesOf(manifest).map(async (node) => {
      const members = reports.get(node)?.filter(({ isBase }) => !isBase) ?? [];
      if (members.length === 0) return true;
      if (!members.every((segment) => hasInstalled(segment, manifest))) return false;
      const reply = await clients.get(node)?.call('reportRetention', request, { timeoutMs: CALL_TIMEOUT_MS });
      return reply?.refusal === null;
    });
    return (await Promise.allSettled(sent)).every((result) => result.status === 'fulfilled' && result.value);
  }

  async #reports(manifest: ManifestValue): Promise<Reports> {
    const { clients, directory } = this.#context;
    const request = { clusterId: directory.cluster.clusterId, onlyVolume: manifest.volume };
    const statuses = await readStatuses(clients, nodesOf(manifest), request, CALL_TIMEOUT_MS);
    return new Map([...statuses].map(([node, { segments }]) => [node, segments]));
  }

  get #request(): RequestOptions {
    const { clients, clock, timers, directory } = this.#context;
    return { clients, clusterId: directory.cluster.clusterId, clock, timers };
  }
}

function nodesOf({ pgs }: ManifestValue): readonly NodeId[] {
  return [...new Set(pgs.flatMap((config) => QuorumSet.of(config).nodes))];
}

/** Compares only the epochs, because runs change only with the epoch. */
function hasInstalled({ installedEpoch }: SegmentStatus, { epoch }: ManifestValue): boolean {
  return compareEpochs(installedEpoch ?? NO_EPOCH, epoch) === 0;
}
