/**
 * Drops volumes. The name is removed immediately. The retention register is then marked as dropped for good
 * and keeps only the pins of clones. Storage nodes are notified, which stops a writer on any other node. Once
 * the last pin is gone, the data, the volume's pin in its parent and finally its record are removed.
 *
 * Each step is committed before the next, and depends only on the registers. Every compute node looks for
 * volumes with a record but no name in a periodic sweep, so any node can resume a drop after a crash. The
 * same sweep cleans up half-made volumes and clones.
 *
 * Invariants
 * 1. A volume's pin in its parent is removed only once its own retention register is marked as dropped and
 *    has no pins, so that nothing reads the parent through it.
 * 2. The record is removed last, once every storage node has confirmed that it holds nothing of the volume.
 * 3. A nameless volume that is not marked as dropped may still be in creation. It is left alone for
 *    ORPHAN_AGE_MS after it was first seen nameless, or after its creator last wrote its retention register.
 *    Its name register is then read again, because a listing alone never justifies removing a name.
 * 4. A volume is never cleaned up while a deployment may be moving its name, or because of a name that it had
 *    before a switch (name-history.ts).
 */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { MOVED_OR_UNAVAILABLE } from '../../src/base/retry-codes.ts';
import type { Lsn, NodeId, VolumeId } from '../../src/log/lsn.ts';
import { decodeManifest, decodeRetention, encodeRetention } from '../../src/register/codec.ts';
import { modeRefusal } from '../../src/register/mode.ts';
import { placeOf } from '../../src/register/place.ts';
import { REGISTER_FORMAT, type RetentionValue } from '../../src/register/values.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import { pause } from '../cluster/io/pause.ts';
import type { VolumePrimary } from '../cluster/io/primary-survey.ts';
import { retryWhileMoving } from '../cluster/io/retry-while-moving.ts';
import { readRetention } from '../cluster/io/volume-registers.ts';
import { volumeDropped } from '../log/write/writer-errors.ts';
import type { OpenedVolume } from '../volumes/registry.ts';
import type { ComputeContext } from './context.ts';
import { keptSnapshots } from './keepers.ts';
import { isKeptByDeployment } from './name-history.ts';
import { keyPrefix } from './open-points-in-time.ts';
import { changeRetention, childOf, clonePin, isClonePin, isSnapshotPin, type Pin, unpin } from './pins.ts';

const ORPHAN_AGE_MS = 120_000;
const CALL_TIMEOUT_MS = 2_000;
/** A connection closes shortly after its client got the last response. A drop waits this long for that. */
const CLOSING_MS = 500;
const CLOSING_POLL_MS = 10;
/** The GC horizon of a dropped volume. Only pinned points are kept. */
const END_OF_HISTORY = Number.MAX_SAFE_INTEGER as Lsn;

/** The volumes that each storage node holds data of, or null for a node that did not respond. */
type Dependents = ReadonlyMap<NodeId, ReadonlySet<VolumeId> | null>;

interface Nameless {
  /** The time when the volume was first seen nameless, or when its retention register last changed. */
  sinceMs: number;
  /** The last seen version of its retention register, or null before the first read. */
  version: number | null;
}

export class Drops {
  readonly #context: ComputeContext;
  readonly #orphanAgeMs: number;
  readonly #onUnpinned: (parent: NamedVolume) => void;
  /** The volumes that have been seen without a name. */
  readonly #nameless = new Map<VolumeId, Nameless>();
  /** The volumes known to be dropped and unpinned, with their final retention values. */
  readonly #over = new Map<VolumeId, Uint8Array>();

  /** `onUnpinned` is called with a parent volume after a clone's pin was removed from it. */
  constructor(
    context: ComputeContext,
    orphanAgeMs = ORPHAN_AGE_MS,
    onUnpinned: (parent: NamedVolume) => void = () => {},
  ) {
    this.#onUnpinned = onUnpinned;
    this.#context = context;
    this.#orphanAgeMs = orphanAgeMs;
  }

  async drop(name: string, { force = false }: { readonly force?: boolean } = {}): Promise<{ name: string }> {
    const { backups, directory, logger, volumes } = this.#context;
    const named = await volumes.lookup(name);
    const mode = await this.#context.readMode?.(named.volume);
    if (mode !== undefined && (mode.kind !== 'writable' || mode.manager !== null))
      throw modeRefusal(name, mode, 'be dropped');
    if (!force && (await this.#dropAtPrimary(named))) {
      await volumes.endPointsInTime(keyPrefix(named.volume), volumeDropped(name));
      return { name };
    }
    await backups?.beforeDrop(name);
    if (!(await directory.names.drop(named))) {
      throw new TidemarkError('WRONG_MODE', `volume '${name}' changed its mode while it was being dropped`, {
        nextStep: 'Nothing was dropped. Retry the request to learn whether the volume can be dropped now.',
      });
    }
    logger.log('info', 'dropped a volume', { name, volume: named.volume });
    // The volume is now dropped. The sweep retries any later step that fails.
    try {
      await volumes.end(name, volumeDropped(name));
      await volumes.endPointsInTime(keyPrefix(named.volume), volumeDropped(name));
      await this.clearAway(named);
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      logger.log('warn', 'cleanup of a dropped volume will continue later', { name, error });
    }
    await backups?.afterDrop(name);
    return { name };
  }

  /**
   * Drops the volume if it has expired by `nowMicros`, unless it has clones or snapshots or a feature manages it. The
   * mark comes before the name's removal here (clone-expiry.ts), and the next call finishes what a crash leaves.
   */
  async expire(named: NamedVolume, nowMicros: number): Promise<void> {
    const { backups, directory, logger, volumes } = this.#context;
    const { name, volume } = named;
    const isDue = ({ dropped, expiresAtMicros = Number.POSITIVE_INFINITY, pins }: RetentionValue): boolean =>
      !dropped && expiresAtMicros <= nowMicros && !pins.some((pin) => isClonePin(pin) || isSnapshotPin(pin));
    let retention = await readRetention(directory.registers, named);
    if (isDue(retention)) {
      const { kind, manager } = await directory.settings.readMode(volume);
      if (kind !== 'writable' || manager !== null) return;
      if ((await keptSnapshots(this.#context, named)).length > 0) return;
      const isBackedUp = (await backups?.catchUpAnywhere(name)) ?? true;
      // Several nodes may get here at once. Only the one that makes the mark reports the drop.
      let isMarkedHere = false;
      retention = await changeRetention(directory.registers, named, (current) => {
        isMarkedHere = isDue(current);
        return isMarkedHere ? { ...current, floor: END_OF_HISTORY, dropped: true, pins: [] } : null;
      });
      if (isMarkedHere)
        logger.log(isBackedUp ? 'info' : 'warn', 'dropped a clone that has expired', {
          name,
          volume,
          isBackedUp: backups && isBackedUp,
        });
    }
    if (!retention.dropped || !(await directory.names.drop(named))) return;
    if ((await volumes.current(name))?.log.volume === volume) await volumes.end(name, volumeDropped(name));
    await volumes.endPointsInTime(keyPrefix(volume), volumeDropped(name));
    await this.clearAway(named);
    await backups?.afterDrop(name);
  }

  /**
   * Cleans up a dropped or half-made volume as far as is possible now. `standing` lists the volumes that are
   * known to have a record.
   */
  async clearAway(named: NamedVolume, standing: ReadonlySet<VolumeId> = new Set()): Promise<void> {
    if (await isKeptByDeployment(this.#context, named)) return;
    this.#context.forgetCached?.((volume) => volume === named.volume);
    await this.#context.directory.takeName(named);
    const { bytes, value } = await this.#markDropped(named);
    await this.#notify(named, bytes);
    if (value.pins.length > 0) {
      await this.#unpinAbandoned(named, value.pins, standing);
      return;
    }
    const parent = await this.#unpinFromParent(named);
    this.#over.set(named.volume, bytes);
    await this.#endIfGone(named, await this.#dependents());
    if (parent !== null && !(await this.#isNamed(parent))) await this.clearAway(parent);
  }

  /**
   * Removes the pins of clones that have no record. A creator that stalled for long may have written its pin
   * after the clone was cleaned up, and a removed record never returns. The next sweep continues the drop.
   */
  async #unpinAbandoned(
    named: NamedVolume,
    pins: readonly Pin[],
    standing: ReadonlySet<VolumeId>,
  ): Promise<void> {
    const { registers, records } = this.#context.directory;
    for (const pin of pins) {
      const child = childOf(pin) as VolumeId;
      if (standing.has(child) || (await records.read(child)) !== null) continue;
      await unpin(registers, named, pin.name);
    }
  }

  /** Removes the record if no storage node holds data of the volume (invariant 2). */
  async #endIfGone({ volume }: NamedVolume, dependents: Dependents): Promise<void> {
    if (![...dependents.values()].every((kept) => kept?.has(volume) === false)) return;
    await this.#context.directory.records.giveUp(volume);
    this.#over.delete(volume);
    this.#nameless.delete(volume);
  }

  /** Resumes unfinished drops and cleans up orphans. Returns the named volumes that it listed. */
  async sweep(): Promise<readonly NamedVolume[]> {
    const { directory, clock } = this.#context;
    // Records are listed before names, so a volume that is named in between does not appear nameless.
    const records = await directory.records.list();
    const named = await directory.list();
    const names = new Set(named.map(({ volume }) => volume));
    const standing = new Set(records.map(({ volume }) => volume));
    const nameless = records.filter(({ volume }) => !names.has(volume));
    for (const volume of [...this.#nameless.keys()])
      if (!nameless.some((record) => record.volume === volume)) this.#nameless.delete(volume);
    const nowMs = clock.now().monotonicMs;
    const dependents = nameless.length === 0 ? new Map() : await this.#dependents();
    for (const one of named) {
      if (standing.has(one.volume)) continue;
      await this.#logged(one, () => this.#clearEmptyName(one));
    }
    for (const record of nameless) {
      const seen = this.#nameless.get(record.volume) ?? { sinceMs: nowMs, version: null };
      this.#nameless.set(record.volume, seen);
      await this.#logged(record, async () => {
        const over = this.#over.get(record.volume);
        if (over !== undefined) {
          const isHeld = [...dependents.values()].some((kept) => kept?.has(record.volume) === true);
          if (isHeld) await this.#notify(record, over);
          await this.#endIfGone(record, dependents);
        } else if (await this.#isLeft(record, seen, nowMs)) {
          await this.clearAway(record, standing);
        }
      });
    }
    return named;
  }

  /** Logs a failure, so that one volume cannot block the cleanup of the others. */
  async #logged({ name }: NamedVolume, clear: () => Promise<void>): Promise<void> {
    try {
      await clear();
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      this.#context.logger.log('warn', 'could not clean up a dropped volume; will retry', {
        name,
        error,
      });
    }
  }

  /**
   * Removes a name that leads to no volume. A creator that stalled for long may have written the name after
   * its volume was cleaned up.
   */
  async #clearEmptyName(named: NamedVolume): Promise<void> {
    if ((await this.#context.directory.records.read(named.volume)) !== null) return;
    if ((await this.#retentionOf(named)).isDropped) await this.clearAway(named);
  }

  /**
   * Forwards the drop to the primary, because only it knows the volume's connections. Returns true if another
   * node has dropped the volume, and false if this node must. Rejects with IN_USE.
   */
  async #dropAtPrimary(named: NamedVolume): Promise<boolean> {
    const { name } = named;
    const { volumes, primaries } = this.#context;
    let requested: VolumePrimary | null = null;
    try {
      return await retryWhileMoving(this.#context, MOVED_OR_UNAVAILABLE, async () => {
        // The request may have succeeded although its response was lost.
        if (requested !== null && !(await this.#isNamed(named))) return true;
        const opened = await volumes.current(name);
        if (opened !== null) {
          await this.#refuseIfConnected(opened);
          return false;
        }
        const primary = await volumes.primaryElsewhere(named);
        if (primary === null) return false;
        requested = primary;
        await primaries.drop(primary, name);
        return true;
      });
    } catch (error) {
      const primary = requested as VolumePrimary | null;
      if (primary === null || !isTidemarkError(error, 'UNAVAILABLE')) throw error;
      const why = `its primary, compute node ${primary.computeId} at ${primary.url}, does not respond`;
      throw inUse(name, why);
    }
  }

  async #refuseIfConnected({ name, engine }: OpenedVolume): Promise<void> {
    await this.#context.closeIdleConnections?.(name);
    for (let waitedMs = 0; ; waitedMs += CLOSING_POLL_MS) {
      const { connections } = engine.status();
      if (connections === 0) return;
      if (waitedMs >= CLOSING_MS)
        throw inUse(name, `it has ${connections} open connection${connections === 1 ? '' : 's'}`);
      await pause(this.#context.timers, CLOSING_POLL_MS);
    }
  }

  /**
   * Returns true if the volume is dropped or abandoned. The name listing may come from only three storage
   * nodes, one of which may have lost data. So a volume that is not marked as dropped counts as abandoned
   * only if a quorum read of its name register does not lead to it.
   */
  async #isLeft(record: NamedVolume, seen: Nameless, nowMs: number): Promise<boolean> {
    const { isDropped, version } = await this.#retentionOf(record);
    if (isDropped) return true;
    if (seen.version !== null && seen.version !== version) seen.sinceMs = nowMs;
    seen.version = version;
    return nowMs - seen.sinceMs >= this.#orphanAgeMs && !(await this.#isNamed(record));
  }

  async #retentionOf(named: NamedVolume): Promise<{ readonly isDropped: boolean; readonly version: number }> {
    const { registers } = this.#context.directory;
    const { content } = await registers.readVolume('retention', named.volume, placeOf(named));
    const isDropped = content.value !== null && decodeRetention(content.value).dropped;
    return { isDropped, version: content.version };
  }

  async #isNamed({ name, volume }: NamedVolume): Promise<boolean> {
    return (await this.#context.directory.lookup(name))?.volume === volume;
  }

  /** Marks the volume as dropped for good, which also makes every later takeover fail. */
  async #markDropped(named: NamedVolume): Promise<{ bytes: Uint8Array; value: RetentionValue }> {
    const { registers } = this.#context.directory;
    const { content } = await registers.changeVolume('retention', named.volume, placeOf(named), (bytes) => {
      const current = bytes === null ? null : decodeRetention(bytes);
      return current?.dropped === true ? null : encodeRetention(asDropped(named.volume, current));
    });
    const bytes = content.value as Uint8Array;
    return { bytes, value: decodeRetention(bytes) };
  }

  /** Sends the retention value to all storage nodes. A later sweep retries those that do not respond. */
  async #notify({ volume }: NamedVolume, retention: Uint8Array): Promise<void> {
    const { clients, directory } = this.#context;
    const { clusterId, nodes } = directory.cluster;
    const request = { clusterId, volume, retention };
    await Promise.allSettled(
      nodes.map(({ nodeId }) =>
        clients.get(nodeId)?.call('tellRetention', request, { timeoutMs: CALL_TIMEOUT_MS }),
      ),
    );
  }

  /** Removes the volume's pin from its parent. Returns the parent, or null if there is none or it is gone. */
  async #unpinFromParent(named: NamedVolume): Promise<NamedVolume | null> {
    const { registers, records } = this.#context.directory;
    const { content } = await registers.readVolume('manifest', named.volume, placeOf(named));
    const origin = content.value === null ? undefined : decodeManifest(content.value).runs[0];
    const parentId = origin?.parent?.volume ?? named.volume;
    if (parentId === named.volume) return null;
    const parent = await records.read(parentId);
    if (parent === null) return null;
    await unpin(registers, parent, clonePin(named.volume));
    this.#onUnpinned(parent);
    return parent;
  }

  async #dependents(): Promise<Dependents> {
    const { clients, directory } = this.#context;
    const { clusterId, nodes } = directory.cluster;
    const kept = nodes.map(async ({ nodeId }): Promise<[NodeId, ReadonlySet<VolumeId> | null]> => {
      try {
        const status = await clients
          .get(nodeId)
          ?.call('status', { clusterId }, { timeoutMs: CALL_TIMEOUT_MS });
        if (status === undefined || status.refusal !== null) return [nodeId, null];
        return [nodeId, new Set(status.segments.map(({ volume }) => volume))];
      } catch (error) {
        if (!isTidemarkError(error)) throw error;
        return [nodeId, null];
      }
    });
    return new Map(await Promise.all(kept));
  }
}

/** Returns the retention value of a volume once it is dropped. */
function asDropped(volume: VolumeId, current: RetentionValue | null): RetentionValue {
  const pins = current?.pins.filter(isClonePin) ?? [];
  const windowMs = current?.windowMs ?? 0;
  return { format: REGISTER_FORMAT, volume, floor: END_OF_HISTORY, windowMs, dropped: true, pins };
}

function inUse(name: string, why: string): TidemarkError {
  return new TidemarkError('IN_USE', `volume '${name}' is in use: ${why}`, {
    nextStep: 'Close its connections, or force the drop; open connections then fail with VOLUME_DROPPED.',
  });
}
