/**
 * Installs the manifest on the segments. Each segment gets the committed manifest before any records under
 * it, and again whenever it may have lost it. A response counts only for the version that was requested last;
 * a late response for an earlier version is ignored.
 */
import type { NodeId, PgIndex } from '../../../src/log/lsn.ts';
import { encodeManifest } from '../../../src/register/manifest-codec.ts';
import type { Lane, NodeLink } from './writer-lane.ts';
import type { VolumeManifests } from './writer-manifests.ts';
import type { WriterEpoch } from './writer-epoch.ts';
import type { WriterEffect } from './writer-types.ts';

type InstallEffect = Extract<WriterEffect, { kind: 'install' }>;

export class Installs {
  readonly #writerEpoch: WriterEpoch;
  readonly #manifests: VolumeManifests;
  /** The committed retention value. */
  #retention: Uint8Array;
  #encoded: { readonly version: number; readonly bytes: Uint8Array } | null = null;

  constructor(writerEpoch: WriterEpoch, manifests: VolumeManifests, retention: Uint8Array) {
    this.#writerEpoch = writerEpoch;
    this.#manifests = manifests;
    this.#retention = retention;
  }

  setRetention(committed: Uint8Array): void {
    this.#retention = committed;
  }

  /** Returns the install request for the lane, or null if none is needed or its PG is not committed yet. */
  request(lane: Lane): InstallEffect | null {
    const pg = lane.pgIndex;
    if (lane.install !== 'needed' || pg >= this.#manifests.committedCount) return null;
    lane.install = 'asked';
    lane.installVersion = this.#manifests.version;
    return this.#effectFor(lane.nodeId, pg);
  }

  /** Returns an install that informs a node promptly that it has left the PG. The response is ignored. */
  removalInstall(node: NodeLink, pg: PgIndex): InstallEffect {
    return this.#effectFor(node.nodeId, pg);
  }

  /** Returns true if the lane is waiting for the response to the install of `version`. */
  isAwaited(lane: Lane, version: number): boolean {
    return lane.install === 'asked' && lane.installVersion === version;
  }

  failed(lane: Lane, nowMs: number): void {
    lane.install = 'needed';
    lane.pause(nowMs);
  }

  /** Schedules a reinstall on a node that has lost, or never had, this epoch's manifest. */
  again(node: NodeLink, nowMs: number): void {
    for (const lane of node.lanes) if (lane.install === 'done') this.failed(lane, nowMs);
  }

  #effectFor(node: NodeId, pg: PgIndex): InstallEffect {
    const { version, manifest } = this.#manifests;
    if (this.#encoded?.version !== version) this.#encoded = { version, bytes: encodeManifest(manifest) };
    const { clusterId, volume, epoch } = this.#writerEpoch;
    const { bytes } = this.#encoded;
    const request = { clusterId, volume, epoch, manifest: bytes, retention: this.#retention, pg };
    return { kind: 'install', node, version, request };
  }
}
