/**
 * Sends requests of every kind to six connected storage cores, with restarts in between. Every request must
 * cause only a refusal or a response, every segment's invariants must hold, and no core may loop.
 */
import type { NodeId } from '../../../src/log/lsn.ts';
import type { CoreLimits } from '../../../storage-node/core/api/limits.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import { StorageCluster } from '../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../support/storage/storage-volume.ts';
import { received, wireRequest } from '../requests.ts';
import type { Target } from '../target.ts';

const PAGES = 6;
/** After this many inputs, a new cluster and volume replace the old ones. */
const INPUTS_PER_INSTANCE = 300;
const LIMITS: Partial<CoreLimits> = {
  roundRecords: 12,
  roundAgeMs: 100,
  chainRecords: 4,
  pageCacheBytes: 3 * 4096,
  collectIntervalMs: 100,
  cachedRounds: 5,
};

export const core: Target = {
  name: 'core',
  weight: 12,
  concurrency: 1,
  open: async () => {
    let nodeRun = new NodeRun();
    return {
      input: (random) => {
        if (nodeRun.inputs >= INPUTS_PER_INSTANCE) {
          nodeRun.check();
          nodeRun = new NodeRun();
        }
        nodeRun.input(random);
      },
      check: () => nodeRun.check(),
      close: async () => {},
    };
  },
};

class NodeRun {
  inputs = 0;
  /** A valid report of a later incarnation looks like a replacement, and rightly stops the node that it names. */
  private readonly cluster = new StorageCluster({ limits: LIMITS, restartsReplaced: true });
  private readonly volume = new TestVolume('vol00000', { pgPages: PAGES });

  constructor() {
    for (const node of this.cluster.nodeIds) this.cluster.ask(node, 'install', this.volume.install());
  }

  input(random: SeededRandom): void {
    this.inputs += 1;
    const node = random.pick(this.cluster.nodeIds);
    const request = wireRequest(random, this.volume);
    const body = received(request);
    if (body !== null) this.cluster.send(node, request.method, body as never, () => {});
    this.cluster.pump();
    if (random.chance(0.1)) this.cluster.advance(50 + random.below(500));
    if (random.chance(0.01)) this.restart(random, node);
  }

  check(): void {
    this.cluster.advance(1_000);
    for (const node of this.cluster.nodeIds) {
      for (const segment of this.cluster.core(node)?.segments.all() ?? []) segment.check();
    }
  }

  private restart(random: SeededRandom, node: NodeId): void {
    this.cluster.restart(node, { chance: () => random.next() });
    this.cluster.pump();
  }
}
