/**
 * Asks the compute nodes what they have, for the findings of the status (compare.ts). It proves that they share the
 * backup store by writing a small object that the others must read. A node that does not respond, or whose release
 * reports no facts, is left out.
 */
import { BUILD_VERSION } from '../../../src/adapters/build-info.ts';
import { nodeRandom } from '../../../src/adapters/random.ts';
import { nodeTimers } from '../../../src/adapters/timers.ts';
import type { Tls } from '../../../src/adapters/tls/tls.ts';
import { within } from '../../../src/adapters/within.ts';
import type { Deadlines } from '../../../src/base/deadlines.ts';
import { ignoring, orElse } from '../../../src/base/errors.ts';
import type { Clock } from '../../../src/env/env.ts';
import { callComputeNode, type Credentials } from '../../cluster/io/compute-node-request.ts';
import type { ComputeNodes } from '../../cluster/io/compute-nodes.ts';
import type { Peer } from '../../peers/messages.ts';
import type { PartitionWatch } from '../../volumes/partitions/partition-watch.ts';
import type { TopologyNode } from '../topology.ts';
import { findingsOf } from './compare.ts';
import type { TokenFacts } from '../../../src/access/token-facts.ts';
import type { StatusFinding, ComputeFacts } from './findings.ts';
import { having } from './groups.ts';
import {
  backupFactsOf,
  failureOf,
  probeKey,
  type SharedStore,
  STORE_TIMEOUT_MS,
  tlsFactsOf,
  tryStore,
} from './own-facts.ts';
import { type ClusterTokenKey, tokenKeysOf } from './token-findings.ts';

const REQUEST_TIMEOUT_MS = 1_000;
/** A successful probe is repeated only after this time, because the console polls and stores charge for requests. */
const PROOF_LIFETIME_MS = 60_000;
const PROBE_CHARS = 20;
export const PROBE_PATTERN = /^[0-9a-v]{20}$/;

interface DoctorOptions {
  readonly computeId: string;
  readonly tokenFacts: (() => Promise<TokenFacts>) | undefined;
  readonly tls: Tls | null;
  readonly backupStore: SharedStore | null;
  readonly computeNodes: Pick<ComputeNodes, 'others'>;
  readonly partitions: Pick<PartitionWatch, 'running' | 'outage'>;
  readonly credentials: Credentials;
  readonly deadlines: Deadlines;
  readonly clock: Clock;
}

export interface Examination {
  readonly findings: readonly StatusFinding[];
  readonly tokenKeys: readonly ClusterTokenKey[];
}

export class Doctor {
  readonly #options: DoctorOptions;
  /** The incarnations that were last proven to share this node's store. */
  #proof = { peers: new Set<string>(), untilMs: 0 };

  constructor(options: DoctorOptions) {
    this.#options = options;
  }

  /** `probe` names an object to look for in the backup store. */
  async ownFacts(probe: string | null = null): Promise<ComputeFacts> {
    const { computeId, tokenFacts, tls, backupStore, partitions, deadlines } = this.#options;
    // The first fingerprints need the cluster's secret, and the status must also work without a quorum.
    const tokens = tokenFacts?.().catch(orElse(null)) ?? Promise.resolve(null);
    return {
      computeId,
      version: BUILD_VERSION,
      isServing: partitions.outage === null,
      tokens: await within(nodeTimers, REQUEST_TIMEOUT_MS * deadlines.factor, tokens, null),
      tls: tls && tlsFactsOf(tls),
      backup: backupStore && (await backupFactsOf(backupStore, probe, deadlines)),
    };
  }

  /** Returns the facts of the other nodes that serve clients. It needs no quorum, and leaves the store alone. */
  async factsOfRunning(): Promise<readonly ComputeFacts[]> {
    const facts = await this.#ask(this.#options.partitions.running, null);
    return facts.filter((each) => each !== null);
  }

  /** Compares this node with those that `topology` has just reached. */
  async examine(topology: readonly TopologyNode[]): Promise<Examination> {
    const peers = await this.#reached(topology);
    const nodes = this.#needsProof(peers) ? await this.#probe(peers) : await this.#collect(peers, null);
    return {
      findings: findingsOf(nodes, this.#options.clock.now().wallMicros / 1_000),
      tokenKeys: tokenKeysOf(having(nodes, 'tokens')),
    };
  }

  async #reached(topology: readonly TopologyNode[]): Promise<readonly Peer[]> {
    const { computeNodes, partitions, deadlines } = this.#options;
    const urls = topology.slice(1).flatMap(({ url, reachable }) => (reachable ? url : []));
    const { running } = partitions;
    const isReached = ({ url }: Peer): boolean => urls.includes(url);
    if (urls.every((url) => running.some((peer) => peer.url === url))) return running.filter(isReached);
    // Programs that use `open()` are only in the register.
    const listing = computeNodes
      .others()
      .then((others): readonly Peer[] =>
        others.map(({ incarnation, url }) => ({ computeId: incarnation, url })),
      );
    const timeoutMs = REQUEST_TIMEOUT_MS * deadlines.factor;
    return (await within(nodeTimers, timeoutMs, listing.catch(orElse(running)), running)).filter(isReached);
  }

  #needsProof(peers: readonly Peer[]): boolean {
    const { backupStore, clock } = this.#options;
    if (backupStore === null || backupStore.absence !== null) return false;
    const isCurrent = clock.now().monotonicMs < this.#proof.untilMs;
    return peers.some(({ computeId }) => !isCurrent || !this.#proof.peers.has(computeId));
  }

  async #probe(peers: readonly Peer[]): Promise<readonly ComputeFacts[]> {
    const { backupStore, clock, deadlines } = this.#options;
    const { store } = (backupStore as SharedStore).archive;
    const probe = nodeRandom.id(PROBE_CHARS);
    const writing = store.put(probeKey(probe), Buffer.from(probe));
    const written = await tryStore(writing, deadlines);
    const isWritten = written === undefined;
    const [own, ...others] = await this.#collect(peers, isWritten ? probe : null);
    const deleting = writing.then(() => store.delete(probeKey(probe))).catch(ignoring());
    if (isWritten) await tryStore(deleting, deadlines);
    if (isWritten && others.every(({ backup }) => backup === null || backup.seesProbe === true)) {
      const untilMs = clock.now().monotonicMs + PROOF_LIFETIME_MS;
      this.#proof = { peers: new Set(peers.map(({ computeId }) => computeId)), untilMs };
    }
    if (isWritten || own.backup === null) return [own, ...others];
    return [{ ...own, backup: { ...own.backup, failure: failureOf(written) } }, ...others];
  }

  async #collect(
    peers: readonly Peer[],
    probe: string | null,
  ): Promise<readonly [ComputeFacts, ...ComputeFacts[]]> {
    const [own, others] = await Promise.all([this.ownFacts(), this.#ask(peers, probe)]);
    return [own, ...others.filter((each) => each !== null)];
  }

  #ask(peers: readonly Peer[], probe: string | null): Promise<readonly (ComputeFacts | null)[]> {
    const { credentials, deadlines } = this.#options;
    const request = {
      path: probe === null ? '/-/fingerprints' : `/-/fingerprints?probe=${probe}`,
      body: null,
      credentials,
      timeoutMs: (REQUEST_TIMEOUT_MS + (probe === null ? 0 : STORE_TIMEOUT_MS)) * deadlines.factor,
    };
    return Promise.all(
      peers.map((peer) => (callComputeNode(peer, request) as Promise<ComputeFacts>).catch(orElse(null))),
    );
  }
}
