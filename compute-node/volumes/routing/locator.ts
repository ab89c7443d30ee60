/**
 * Finds where a volume's batches can run: on this node if it is the primary, otherwise on the node that is. A
 * volume without a primary is taken over only on demand, by the node that received the request.
 */
import { inTurn } from './in-turn.ts';
import type { Role } from '../../../src/access/roles.ts';
import { hasCodeIn, PRIMARY_GONE } from '../../../src/base/retry-codes.ts';
import type { Clock, Timers } from '../../../src/env/env.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { isOfTenant } from '../../../src/register/tenant.ts';
import type { NamedVolume } from '../../cluster/io/directory.ts';
import type { NameTable } from '../../cluster/io/listing/name-table.ts';
import { VolumeHeld } from '../../cluster/io/primary-survey.ts';
import { pause } from '../../cluster/io/pause.ts';
import { retryUntilDeadline } from '../../cluster/io/retry.ts';
import type { EngineConnection } from '../../engine/api.ts';
import type { PeerLink } from '../../peers/link.ts';
import type { PeerLinks } from '../../peers/links.ts';
import type { Peer } from '../../peers/messages.ts';
import type { ReadReplica, ReadReplicas } from './read-replicas.ts';
import { Ineligible } from '../eligibility.ts';
import type { OpenVolumes } from '../open.ts';
import { successorIn } from '../transitions.ts';

/** How long a request waits for the volume to have a primary before it fails. */
const PRIMARY_TIMEOUT_MS = 15_000;
/** How long a client that wants local reads waits for the replica to open. Then the primary serves it. */
const FOLLOW_TIMEOUT_MS = 5_000;
/** The pause between two attempts to find the primary. */
const RETRY_MS = 25;

interface VolumeLocatorOptions {
  /** The id of this compute node's incarnation. */
  readonly incarnation: string;
  readonly volumes: Pick<OpenVolumes, 'getFor' | 'peek' | 'stateOf' | 'lookup'>;
  readonly names: Pick<NameTable, 'get' | 'onChange'>;
  readonly peers: PeerLinks;
  readonly replicas: Pick<ReadReplicas, 'peek' | 'whenOpen' | 'forget'>;
  /** Lists the other compute nodes, which are asked to open a volume that this one must not. */
  readonly others?: () => Promise<readonly Peer[]>;
  /** Lists the nodes that open volumes for this one, because it has no write quorum. */
  readonly standIns?: () => readonly Peer[];
  readonly clock: Clock;
  readonly timers: Timers;
}

/** A connection to the volume's primary. */
export interface PrimaryConnection {
  readonly connection: EngineConnection;
  readonly isHere: boolean;
}

export class VolumeLocator {
  readonly #options: VolumeLocatorOptions;
  /** The last known primary of each volume. */
  readonly #primaries = new Map<VolumeId, Peer>();
  #successors: readonly Peer[] = [];
  #successorTurn = 0;

  constructor(options: VolumeLocatorOptions) {
    this.#options = options;
    options.names.onChange((_name, named, before) => {
      if (before === null || before.volume === named?.volume) return;
      this.#primaries.delete(before.volume);
      options.replicas.forget(before);
    });
  }

  /**
   * Connects to the primary, waiting through a failover. Rejects with VOLUME_NOT_FOUND, NO_QUORUM or any
   * other error from opening a volume.
   */
  connect(name: string, role: Role, tenant?: VolumeId): Promise<PrimaryConnection> {
    const shouldRetry = (error: unknown): boolean => hasCodeIn(error, PRIMARY_GONE);
    const policy = { timeoutMs: PRIMARY_TIMEOUT_MS, pauseMs: RETRY_MS, shouldRetry };
    return retryUntilDeadline(this.#options, policy, () => this.#tryConnect(name, role, tenant));
  }

  /** Replaces the cached primary with `next`, or forgets it if the new primary is unknown (null). */
  hasMoved(name: string, next: Peer | null): void {
    const volume = this.#options.names.get(name)?.volume;
    if (volume === undefined) return;
    if (next === null) this.#primaries.delete(volume);
    else this.#primaries.set(volume, next);
  }

  /** Sets the nodes that open volumes in place of this node while it shuts down. */
  leaveTo(successors: readonly Peer[]): void {
    this.#successors = successors;
  }

  /** Pauses between two attempts to find a volume's primary. */
  rest(): Promise<void> {
    return pause(this.#options.timers, RETRY_MS);
  }

  /** Returns the volume's read replica on this node, or null if none is ready. */
  replica(name: string, tenant?: VolumeId): ReadReplica | null {
    const found = this.#resolve(name, tenant);
    return found && this.#options.replicas.peek(found.named, found.primary);
  }

  /** Works like `replica`, but waits for a replica that is being opened. */
  async whenReplicaOpen(name: string, tenant?: VolumeId): Promise<ReadReplica | null> {
    const found = this.#resolve(name, tenant);
    if (found !== null) await this.#options.replicas.whenOpen(found.named, FOLLOW_TIMEOUT_MS);
    return this.replica(name, tenant);
  }

  /** Returns the last known primary of a volume that another node holds, or null. */
  primaryOf(name: string): Peer | null {
    return this.#resolve(name)?.primary ?? null;
  }

  #resolve(name: string, tenant?: VolumeId): { readonly named: NamedVolume; readonly primary: Peer } | null {
    const named = this.#options.names.get(name);
    const primary = named && this.#primaries.get(named.volume);
    return primary && isOfTenant(named, tenant) ? { named, primary } : null;
  }

  /** Forgets an unreachable node for all its volumes, so that they do not each wait for a connection to it. */
  #forget({ computeId }: Peer): void {
    for (const [volume, primary] of this.#primaries)
      if (primary.computeId === computeId) this.#primaries.delete(volume);
  }

  async #openAtAnother(name: string, candidates: readonly Peer[]): Promise<PeerLink> {
    const { peers, incarnation, names, volumes } = this.#options;
    if (names.get(name) === null) await volumes.lookup(name);
    let failure: unknown = null;
    for (const successor of candidates) {
      try {
        const link = await peers.to(successor);
        await link.take(name, incarnation).isOver;
        this.hasMoved(name, successor);
        return link;
      } catch (error) {
        failure = error;
      }
    }
    throw failure;
  }

  async #tryConnect(name: string, role: Role, tenant?: VolumeId): Promise<PrimaryConnection> {
    const { volumes, peers, names } = this.#options;
    const over = (link: PeerLink): PrimaryConnection => ({
      connection: link.connect(name, role, { volumeId: names.get(name)?.volume, ...(tenant && { tenant }) }),
      isHere: false,
    });
    const successor = successorIn(volumes.stateOf(name));
    if (successor !== null) this.hasMoved(name, successor);
    const isHere = successor === null && volumes.peek(name) !== null;
    const known = isHere ? null : this.primaryOf(name);
    if (known !== null) {
      const link = await peers.to(known).catch(() => null);
      if (link !== null) return over(link);
      if (this.primaryOf(name) === known) this.#forget(known);
    }
    if (!isHere && this.#successors.length > 0)
      return over(await this.#openAtAnother(name, inTurn(this.#successors, this.#successorTurn++)));
    const standIns = isHere ? [] : (this.#options.standIns?.() ?? []);
    if (standIns.length > 0) return over(await this.#openAtAnother(name, standIns));
    try {
      const { engine, log } = await volumes.getFor(name, tenant);
      this.#primaries.delete(log.volume);
      return { connection: await engine.connect({ readonly: false, role }), isHere: true };
    } catch (error) {
      if (error instanceof Ineligible) {
        const others = (await this.#options.others?.()) ?? [];
        return this.#openAtAnother(name, others).then(over, () => Promise.reject(error));
      }
      if (!(error instanceof VolumeHeld)) throw error;
      const link = await peers.to(error.primary);
      this.hasMoved(name, error.primary);
      return over(link);
    }
  }
}
