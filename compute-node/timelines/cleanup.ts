/**
 * Cleans up a dropped or half-made volume. Its retention register is marked as dropped for good and keeps only the
 * pins of clones. Storage nodes are notified, which stops a writer on any other node. Once the last pin is gone, the
 * data, the volume's pin in its parent and finally its record are removed.
 *
 * Each step is committed before the next, and depends only on the registers, so any node can resume a cleanup.
 *
 * Invariants
 * 1. A volume's pin in its parent is removed only once its own retention register is marked as dropped and
 *    has no pins, so that nothing reads the parent through it.
 * 2. The record is removed last, once every storage node that stays in the cluster has confirmed that it holds
 *    nothing of the volume.
 * 3. A volume is never cleaned up while a deployment may be moving its name, or because of a name that it had
 *    before a switch, or while it holds a name's history (name-history.ts).
 * 4. The name is freed only once the volume is fenced: no primary can have a write quorum or a read lease any more.
 */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { NodeId, VolumeId } from '../../src/log/lsn.ts';
import { decodeRetention, encodeRetention } from '../../src/register/codec.ts';
import { namingOf, retiredOf, switchesOf } from '../../src/register/deployment.ts';
import { decodeManifest } from '../../src/register/manifest-codec.ts';
import { placeOf } from '../../src/register/place.ts';
import type { RetentionValue } from '../../src/register/values.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import { COPIES, WRITE_QUORUM } from '../../src/quorum/quorum.ts';
import type { ReportRetentionReply } from '../../src/messages/retention.ts';
import { pause } from '../cluster/io/pause.ts';
import { readManifest } from '../cluster/io/volume-registers.ts';
import { releaseAbandoned, releaseClone } from './pins/release.ts';
import type { ComputeContext } from './context.ts';
import { readEarlier } from './history-expiry/earlier-volumes.ts';
import { isKeptByDeployment } from './name-history.ts';
import { asDropped } from './pins/pins.ts';
import { isGone, isOutOfService } from '../../src/register/node-states.ts';

const CALL_TIMEOUT_MS = 2_000;

/** What the cleanups of one sweep share. */
export interface SweepRound {
  /** Returns true if the sweep's listing has the volume's record. */
  readonly hasRecord: (volume: VolumeId) => boolean;
  /** The storage nodes that have failed to respond. The sweep does not call them again. */
  readonly silent: Set<NodeId>;
}

/** What an unfinished cleanup waits for. */
export interface CleanupWait {
  readonly retention: RetentionValue;
  /** The storage nodes that have not confirmed that value. */
  readonly nodes: readonly NodeId[];
  /** One of the clones that need the volume, or null if it has none. */
  readonly clone: VolumeId | null;
}

export class Cleanup {
  readonly #context: ComputeContext;
  readonly #onUnpinned: (parent: NamedVolume) => void;

  /** `onUnpinned` is called with a parent volume after a clone's pin was removed from it. */
  constructor(context: ComputeContext, onUnpinned: (parent: NamedVolume) => void) {
    this.#context = context;
    this.#onUnpinned = onUnpinned;
  }

  /** Cleans up as far as is possible now. Returns what it waits for, or null if it is finished or cannot tell. */
  async run(named: NamedVolume, round?: SweepRound): Promise<CleanupWait | null> {
    const { directory, volumes } = this.#context;
    const mode = await this.#context.readMode?.(named.volume);
    if (await isKeptByDeployment(this.#context, named, mode)) return null;
    const holdsName = await directory.names.release(named.name, named.volume, { despiteProtection: true });
    if (holdsName) await volumes.endDropped(named);
    for (const listener of this.#context.listeners) listener.onGone?.((volume) => volume === named.volume);
    const retention = await this.#markDropped(named);
    const replies = new Map<NodeId, ReportRetentionReply>();
    const nodes = await this.#notify(retention, this.#allNodes(), round, replies);
    if (holdsName) {
      await this.#awaitFence(named, replies);
      await directory.names.free(named.name, named.volume);
    }
    for (const { from } of switchesOf(mode)) await this.#clearRetired(named, from);
    if (retention.pins.length > 0) {
      if (round === undefined) return null;
      const clone = await releaseAbandoned(directory, named, retention.pins, round.hasRecord);
      return clone === null ? null : { retention, nodes, clone };
    }
    await this.#releaseParent(named, retention);
    return this.#endIfGone(retention, nodes);
  }

  /** Continues a cleanup, and returns like `run`. It makes no call while the reason for the wait is known to last. */
  async resume(named: NamedVolume, waiting: CleanupWait, round: SweepRound): Promise<CleanupWait | null> {
    const { retention, clone } = waiting;
    if (clone !== null && !round.hasRecord(clone)) return this.run(named, round);
    const all = this.#allNodes();
    const awaited = waiting.nodes.filter((node) => all.includes(node));
    const nodes = await this.#notify(retention, awaited, round);
    if (clone !== null || this.#mustAwait(nodes)) return { ...waiting, nodes };
    // The other nodes may have copied a segment from one that had missed the drop.
    return this.#endIfGone(retention, await this.#notify(retention, all, round));
  }

  /** The name's earlier volumes go with the one that has it last. */
  async #clearRetired({ name }: NamedVolume, volume: VolumeId): Promise<void> {
    const mode = await this.#context.readMode?.(volume);
    const earlier = retiredOf(mode) && (await readEarlier(this.#context, name, volume));
    if (earlier === null) return;
    const retired = { ...earlier.named, name: namingOf(mode)?.name ?? name };
    await this.run(retired);
    await this.#context.volumes.endDropped(retired);
  }

  /** See invariant 4. A node that has replied grants nothing more, but its last lease may still hold. */
  async #awaitFence(named: NamedVolume, replies: ReadonlyMap<NodeId, ReportRetentionReply>): Promise<void> {
    const { directory, timers } = this.#context;
    let sets = [this.#allNodes()];
    const isQuorum = (counts: (node: NodeId) => boolean | undefined): boolean =>
      sets.every((set) => set.filter((node) => !counts(node)).length <= COPIES - WRITE_QUORUM);
    const isKnown = (): boolean => isQuorum((node) => replies.has(node));
    if (!isKnown())
      sets = (await readManifest(directory.registers, named)).pgs.flatMap((pg) => [
        pg.members,
        pg.proposed ?? [],
      ]);
    if (!isKnown()) {
      throw new TidemarkError('NO_QUORUM', `too few storage nodes confirmed the drop of '${named.name}'`, {
        nextStep: 'Start the storage nodes that did not respond, then retry.',
      });
    }
    if (!isQuorum((node) => replies.get(node)?.isUnleased))
      await pause(timers, directory.cluster.constants.leaseTermMs);
  }

  /** Removes the record unless some `nodes` may still hold data of the volume (invariant 2). */
  async #endIfGone(retention: RetentionValue, nodes: readonly NodeId[]): Promise<CleanupWait | null> {
    if (this.#mustAwait(nodes)) return { retention, nodes, clone: null };
    await this.#context.directory.records.giveUp(retention.volume);
    return null;
  }

  /** A draining or lost node may never return. If it does, it deletes the volumes that were forgotten meanwhile. */
  #mustAwait(nodes: readonly NodeId[]): boolean {
    const { cluster } = this.#context.directory;
    return nodes.some((node) => !isOutOfService(cluster, node));
  }

  /** Marks the volume as dropped for good, which also makes every later takeover fail. */
  async #markDropped(named: NamedVolume): Promise<RetentionValue> {
    const { registers } = this.#context.directory;
    const { content } = await registers.changeVolume('retention', named.volume, placeOf(named), (bytes) => {
      const current = bytes === null ? null : decodeRetention(bytes);
      return current?.dropped === true ? null : encodeRetention(asDropped(named.volume, current));
    });
    return decodeRetention(content.value as Uint8Array);
  }

  /** Sends the value to `nodes`. Returns those that did not respond, or that keep segments which no pin needs. */
  async #notify(
    value: RetentionValue,
    nodes: readonly NodeId[],
    round?: SweepRound,
    replies = new Map<NodeId, ReportRetentionReply>(),
  ): Promise<readonly NodeId[]> {
    const { clients, directory } = this.#context;
    const called = nodes.filter(
      (node) => round?.silent.has(node) !== true && !isGone(directory.cluster, node),
    );
    if (called.length === 0) return nodes;
    const request = {
      clusterId: directory.cluster.clusterId,
      volume: value.volume,
      retention: encodeRetention(value),
    };
    const calls = called.map(async (node) => {
      try {
        const reply = await clients
          .get(node)
          ?.call('reportRetention', request, { timeoutMs: CALL_TIMEOUT_MS });
        if (reply?.refusal !== null) round?.silent.add(node);
        else replies.set(node, reply);
      } catch (error) {
        if (!isTidemarkError(error)) throw error;
        round?.silent.add(node);
      }
    });
    await Promise.all(calls);
    return nodes.filter((node) =>
      value.pins.length > 0 ? !replies.has(node) : replies.get(node)?.segments !== 0,
    );
  }

  /** Releases the volume's branch point, if it is a clone, and continues the cleanup of a dropped parent. */
  async #releaseParent(named: NamedVolume, retention: RetentionValue): Promise<void> {
    const { directory } = this.#context;
    const { content } = await directory.registers.readVolume('manifest', named.volume, placeOf(named));
    const origin = content.value === null ? undefined : decodeManifest(content.value).runs[0];
    const parentId = origin?.parent?.volume ?? named.volume;
    if (parentId === named.volume) return;
    const parent = await directory.records.read(parentId);
    if (!(await releaseClone(directory, parent, retention)) || parent === null) return;
    this.#onUnpinned(parent);
    if (!(await isNamed(this.#context, parent))) await this.run(parent);
  }

  #allNodes(): readonly NodeId[] {
    return this.#context.directory.cluster.nodes.map(({ nodeId }) => nodeId);
  }
}

/** Returns true if a quorum read of the name leads to the volume. */
export async function isNamed(
  { directory }: ComputeContext,
  { name, volume }: NamedVolume,
): Promise<boolean> {
  return (await directory.lookup(name))?.volume === volume;
}
