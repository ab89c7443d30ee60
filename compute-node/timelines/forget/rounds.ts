/**
 * Commits forgetting rounds (src/register/forgetting.ts) and sends them to the storage nodes. Any compute node can
 * continue where another one stopped.
 *
 * Invariants
 * 1. A round is committed only once every storage node has acknowledged the previous one. A draining or lost
 *    node that keeps none of the metadata is exempt, because it may be switched off for good.
 * 2. An empty round precedes each list, after its tombstones were seen on all six nodes. A disk image without those
 *    tombstones is therefore two rounds behind every node that has deleted them, which reveals it.
 * 3. An empty round follows each list, so the list takes no space afterwards.
 */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { sameBytes } from '../../../src/register/bytes.ts';
import {
  decodeRound,
  encodeRound,
  type ForgettingRound,
  ROUND_KEY,
} from '../../../src/register/forgetting.ts';
import type { ComputeContext } from '../context.ts';
import { acceptorsOf, type RegisterMembers } from '../../cluster/metadata-nodes.ts';
import { isOutOfService, presentNodes } from '../../../src/register/node-states.ts';

/** A node flushes its store before it responds. */
const CALL_TIMEOUT_MS = 10_000;
const DRAINING_TIMEOUT_MS = 1_000;
const NOTHING = { volumes: [], values: [] };

export type ForgottenBatch = Pick<ForgettingRound, 'floor' | 'volumes' | 'values'>;

export class Rounds {
  readonly #context: Pick<ComputeContext, 'directory' | 'clients'>;
  readonly #members: RegisterMembers;

  constructor(context: Pick<ComputeContext, 'directory' | 'clients'>, members: RegisterMembers) {
    this.#context = context;
    this.#members = members;
  }

  /** Finishes the newest round. Returns the empty round at which all nodes are, or null if a rival is at work. */
  async settle(): Promise<ForgettingRound | null> {
    const { value } = await this.#context.directory.registers.read(ROUND_KEY, this.#members);
    const round = decodeRound(value);
    if (round.number > 0) await this.#send(round);
    return round.volumes.length + round.values.length === 0
      ? round
      : this.#advance(round, { ...round, ...NOTHING });
  }

  /** Forgets a batch that was chosen after `settled` was returned. Returns as `settle` does. */
  async forget(settled: ForgettingRound, batch: ForgottenBatch): Promise<ForgettingRound | null> {
    const empty = { ...batch, ...NOTHING };
    let round: ForgettingRound | null = settled;
    for (const content of [empty, batch, empty]) round &&= await this.#advance(round, content);
    return round;
  }

  async #advance(previous: ForgettingRound, batch: ForgottenBatch): Promise<ForgettingRound | null> {
    const members = this.#members;
    const round = {
      ...batch,
      number: previous.number + 1,
      floor: Math.max(previous.floor, batch.floor),
      members: acceptorsOf(members).members,
    };
    const bytes = encodeRound(round);
    const { content } = await this.#context.directory.registers.change(ROUND_KEY, members, (current) =>
      decodeRound(current).number === previous.number ? bytes : null,
    );
    if (content.value === null || !sameBytes(content.value, bytes)) return null;
    await this.#send(round);
    return round;
  }

  async #send(round: ForgettingRound): Promise<void> {
    const { directory, clients } = this.#context;
    const cluster = await directory.view.refresh();
    const { members } = acceptorsOf(this.#members);
    const request = { clusterId: cluster.clusterId, round: encodeRound(round) };
    const sendTo = async (node: NodeId): Promise<void> => {
      const isNeeded = members.includes(node) || !isOutOfService(cluster, node);
      try {
        const timeoutMs = isNeeded ? CALL_TIMEOUT_MS : DRAINING_TIMEOUT_MS;
        const reply = await clients.get(node)?.call('forget', request, { timeoutMs });
        if (reply?.refusal !== null)
          throw new TidemarkError('UNAVAILABLE', `${node}: ${reply?.refusal.message ?? 'not configured'}`);
      } catch (error) {
        if (isNeeded || !isTidemarkError(error)) throw error;
      }
    };
    await Promise.all(presentNodes(cluster).map(({ nodeId }) => sendTo(nodeId)));
  }
}
