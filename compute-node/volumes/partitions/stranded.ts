/**
 * A volume is stranded if its primary has no write quorum for it. The primary reports that, and a compute node that has a
 * quorum takes the volume over. The primary keeps serving reads until it is deposed, because no other node may be better off.
 *
 * Invariant: both sides judge storage nodes by their answers to heartbeats, and the taker is the stricter. A node
 * therefore never takes a volume that it would report, and two nodes do not depose each other in turn.
 */
import type { Logger } from '../../../src/adapters/logger.ts';
import { deadlinesOf } from '../../../src/base/deadlines.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Timers } from '../../../src/env/env.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { MAX_REPORTED, type PeerReport } from '../../../src/messages/peer-reports.ts';
import { QuorumSet } from '../../../src/quorum/quorum-set.ts';
import { WRITE_BLOCKING, WRITE_QUORUM } from '../../../src/quorum/quorum.ts';
import type { PgConfig } from '../../../src/register/values.ts';
import { nameOfIncarnation } from '../../cluster/incarnation.ts';
import type { VolumeDirectory } from '../../cluster/io/directory.ts';
import { pause } from '../../cluster/io/pause.ts';
import { peekPgs, VolumeHeld } from '../../cluster/io/primary-survey.ts';
import type { StorageLinks } from '../../cluster/io/storage-links.ts';
import type { OpenVolumes } from '../open.ts';
import type { OpenedVolume } from '../registry.ts';

/** The pause before a node considers the same volume again. */
const RETRY_MS = 2_000;

export type Stranded = Pick<PeerReport, 'strandedVolumes' | 'refusingNodes'>;
export const NONE_STRANDED: Stranded = { strandedVolumes: [], refusingNodes: [] };

/** Lists the volumes that lack a write quorum without the `silent` nodes. Those with waiting writes come first. */
export function findStranded(
  opened: readonly OpenedVolume[],
  silent: ReadonlySet<NodeId>,
  full: Iterable<NodeId>,
): Stranded {
  const strandedVolumes: string[] = [];
  const refusing = new Set(full);
  const stalled = opened.filter(({ log }) => !log.writable).slice(0, MAX_REPORTED);
  for (const { log } of stalled)
    for (const { nodeId, refusal } of log.status().nodes)
      if (refusal !== null && refusal.code !== 'OVERLOADED') refusing.add(nodeId as NodeId);
  for (const node of silent) refusing.delete(node);
  if (silent.size + refusing.size < WRITE_BLOCKING) return NONE_STRANDED;
  const listUnless = (volumes: readonly OpenedVolume[], isUsable: (node: NodeId) => boolean): void => {
    for (const { name, log } of volumes) {
      if (strandedVolumes.length === MAX_REPORTED) return;
      if (!isWriteQuorum(log.members.pgs, isUsable) && !strandedVolumes.includes(name))
        strandedVolumes.push(name);
    }
  };
  listUnless(stalled, (node) => !silent.has(node) && !refusing.has(node));
  listUnless(opened, (node) => !silent.has(node));
  return { strandedVolumes, refusingNodes: [...refusing] };
}

function isWriteQuorum(pgs: readonly PgConfig[], has: (node: NodeId) => boolean): boolean {
  return pgs.every((pg) => QuorumSet.of(pg).isWriteQuorum(has));
}

export interface StrandedTakerOptions {
  readonly directory: Pick<VolumeDirectory, 'cluster' | 'metadata'>;
  readonly links: Pick<StorageLinks, 'clients' | 'heartbeats'>;
  readonly volumes: Pick<OpenVolumes, 'get' | 'lookup'>;
  readonly timers: Timers;
  readonly logger: Logger;
}

export class StrandedTaker {
  readonly #options: StrandedTakerOptions;
  /** How long each storage node has answered promptly while volumes were stranded. */
  readonly #steadyMs = new Map<NodeId, number>();
  readonly #considered = new Set<string>();
  readonly #accepted = new Set<string>();

  constructor(options: StrandedTakerOptions) {
    this.#options = options;
  }

  hasAccepted(name: string): boolean {
    return this.#accepted.has(name);
  }

  /** The caller sends a heartbeat to every storage node at each tick at which volumes are stranded. */
  onTick(intervalMs: number, reporting: readonly PeerReport[]): void {
    if (reporting.length === 0) {
      this.#steadyMs.clear();
      return;
    }
    const { links, timers } = this.#options;
    const late = links.heartbeats.health.silentFor(deadlinesOf(timers).silentMs);
    const nodes = [...links.clients.keys()];
    for (const node of nodes)
      this.#steadyMs.set(node, late.has(node) ? 0 : (this.#steadyMs.get(node) ?? 0) + intervalMs);
    for (const report of reporting) {
      if (nodes.filter((node) => this.#isUsable(node, report)).length < WRITE_QUORUM) continue;
      for (const name of report.strandedVolumes)
        if (!this.#considered.has(name)) void this.#consider(name, report);
    }
  }

  /** After an outage of the whole cluster, the wait lets the primary reconnect too, and report them no more. */
  #isUsable(node: NodeId, { refusingNodes }: Stranded): boolean {
    const { links, timers } = this.#options;
    const isSteady = (this.#steadyMs.get(node) ?? 0) >= deadlinesOf(timers).stalledMs;
    return isSteady && !refusingNodes.includes(node) && !links.heartbeats.shortages.has(node);
  }

  async #consider(name: string, report: PeerReport): Promise<void> {
    const { directory, links, volumes, timers, logger } = this.#options;
    const fields = { volume: name, from: nameOfIncarnation(report.computeId) };
    this.#considered.add(name);
    try {
      const named = await volumes.lookup(name);
      const pgs = await peekPgs({ name: named, cluster: directory.cluster, clients: links.clients });
      const isUsable = (node: NodeId): boolean => this.#isUsable(node, report);
      if (named.registerMembers.filter(isUsable).length >= WRITE_QUORUM && isWriteQuorum(pgs, isUsable)) {
        this.#accepted.add(name);
        await this.#open(name);
        logger.log('warn', 'took over a volume whose primary had no write quorum', fields);
      }
    } catch (error) {
      const level = isTidemarkError(error) ? 'debug' : 'error';
      logger.log(level, 'could not take over a volume whose primary has no write quorum', {
        ...fields,
        error,
      });
    }
    this.#accepted.delete(name);
    await pause(timers, RETRY_MS);
    this.#considered.delete(name);
  }

  /** The first request may join a client's opening, whose survey has still counted the primary's heartbeats. */
  async #open(name: string): Promise<void> {
    const { volumes } = this.#options;
    try {
      await volumes.get(name);
    } catch (error) {
      if (!(error instanceof VolumeHeld)) throw error;
      await volumes.get(name);
    }
  }
}
