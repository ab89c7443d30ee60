/**
 * Applies changes to the volume's PGs and their members while the volume is being written. Each manifest
 * version is first committed, then installed on the segments that it names, and only then used for writes.
 *
 * Invariant: a PG's records are sent only after a manifest that names the PG is committed, and only to
 * segments that have installed this epoch's manifest. While an MTR waits for its PG, all later MTRs wait
 * behind it, because recovery must never find a later MTR without the earlier one.
 */
import { type Lsn, NO_LSN, type NodeId, type PgIndex } from '../../../src/log/lsn.ts';
import type { PgConfig } from '../../../src/register/values.ts';
import type { Counting } from './writer-counting.ts';
import { Installs } from './writer-installs.ts';
import type { Lane, NodeLink } from './writer-lane.ts';
import { ChangeWatch } from './writer-members.ts';
import type { WriterParts } from './writer-parts.ts';
import type { WriterEvent } from './writer-types.ts';

/** Identifies the install request that a response belongs to. */
type InstallResponse = { readonly node: NodeId; readonly pg: PgIndex; readonly version: number };

export class Configuration {
  readonly #parts: WriterParts;
  readonly #counting: Counting;
  readonly #installs: Installs;
  readonly #changeWatch = new ChangeWatch();

  /** `retention` is the committed retention value. */
  constructor(parts: WriterParts, counting: Counting, retention: Uint8Array) {
    this.#parts = parts;
    this.#counting = counting;
    this.#installs = new Installs(parts.writerEpoch, parts.manifests, retention);
  }

  /** Records a newly committed retention value. */
  setRetention(committed: Uint8Array): void {
    this.#installs.setRetention(committed);
  }

  /** `tail` is the PG's last record before this epoch. */
  addPg(config: PgConfig, tail: Lsn, isCommitted: boolean): void {
    const { manifests, sending, tracker } = this.#parts;
    tracker.addPg(config.pg, manifests.quorumOf(config.pg), tail);
    sending.addPg(config, isCommitted);
  }

  /** Plans new PGs until the volume has `count` of them. */
  plan(count: number): void {
    const { manifests } = this.#parts;
    if (count <= manifests.plannedCount) return;
    for (const config of manifests.plan(count)) this.addPg(config, NO_LSN, false);
  }

  /** Returns true if an MTR that needs PGs up to `highestPg` must be held back. */
  mustWait(highestPg: PgIndex): boolean {
    const { held, manifests } = this.#parts;
    return !held.isEmpty || highestPg >= manifests.committedCount;
  }

  /** Proposes a manifest version with the pending changes, if there are any. */
  propose(nowMs: number): void {
    const proposal = this.#parts.manifests.nextProposal(nowMs);
    if (proposal === null) return;
    this.#parts.emit({ kind: 'commit-manifest', ...proposal });
  }

  onCommitted(version: number, nowMs: number): void {
    const { held, manifests, sending } = this.#parts;
    const { added, changed } = manifests.onCommitted(version);
    this.#counting.applyRules(nowMs);
    for (const config of changed) this.#onMembersChanged(config);
    for (const { pg } of added) {
      sending.streams[pg]!.isCommitted = true;
      this.#installEverywhere(pg);
    }
    if (added.length > 0) this.#log('the volume grew', { pgCount: manifests.committedCount });
    for (const { pg, record } of held.release(manifests.committedCount)) {
      sending.queue(sending.streams[pg]!, record);
    }
    this.propose(nowMs);
    sending.closeAllBoxcars(nowMs);
  }

  /** Schedules a retry of the same proposal. */
  onNotCommitted(version: number, nowMs: number): void {
    this.#parts.manifests.onFailed(version, nowMs);
  }

  /** Completes the membership changes whose newcomers have caught up. */
  onTick(nowMs: number): void {
    if (this.#changeWatch.onTick(this.#parts)) this.#counting.applyRules(nowMs);
    this.propose(nowMs);
  }

  /** Installs the committed manifest on the lane's segment, if the segment needs it. */
  install(lane: Lane): void {
    const effect = this.#installs.request(lane);
    if (effect !== null) this.#parts.emit(effect);
  }

  /** Schedules a reinstall on a node that has lost, or never had, this epoch's manifest. */
  installAgain(node: NodeLink, nowMs: number): void {
    this.#installs.again(node, nowMs);
  }

  onInstallReply(event: Extract<WriterEvent, { kind: 'install-reply' }>, nowMs: number): void {
    const lane = this.#installingLane(event);
    if (lane === undefined) return;
    const { reply } = event;
    if (reply.installed && reply.refusal === null) {
      lane.install = 'done';
      const { configVersion } = this.#parts.sending.streamOf(lane);
      this.#counting.onScl(lane, { ...reply, configVersion }, nowMs);
    } else this.onInstallFailed(event, nowMs);
  }

  onInstallFailed(response: InstallResponse, nowMs: number): void {
    const lane = this.#installingLane(response);
    if (lane !== undefined) this.#installs.failed(lane, nowMs);
  }

  /** Returns the lane that awaits this response, or undefined if the response is stale. */
  #installingLane({ node, pg, version }: InstallResponse): Lane | undefined {
    const lane = this.#parts.sending.streams[pg]?.laneOf(node);
    return lane !== undefined && this.#installs.isAwaited(lane, version) ? lane : undefined;
  }

  #onMembersChanged(config: PgConfig): void {
    const { emit, nodes, sending } = this.#parts;
    const { pg, members, proposed, configVersion } = config;
    const left = sending.streams[pg]!.reconfigure(config, nodes.of(config));
    sending.release(sending.streams[pg]!);
    this.#installEverywhere(pg);
    for (const node of left) {
      emit(this.#installs.removalInstall(node, pg));
      nodes.forgetIfIdle(node);
    }
    const what = proposed === null ? 'finished a PG membership change' : 'started a PG membership change';
    this.#log(what, { pg, configVersion, members, proposed });
  }

  #installEverywhere(pg: PgIndex): void {
    for (const lane of this.#parts.sending.streams[pg]!.lanes) if (lane.node.isUp) this.install(lane);
  }

  #log(message: string, fields: Record<string, unknown>): void {
    const { emit, writerEpoch } = this.#parts;
    emit({ kind: 'log', level: 'info', message, fields: { volume: writerEpoch.volume, ...fields } });
  }
}
