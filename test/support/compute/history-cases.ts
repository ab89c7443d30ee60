/** Rules that protect a volume's history, and that random runs rarely reach. They run as unit tests and as an arena. */
import { deepStrictEqual as same } from 'node:assert/strict';
import { setImmediate as settle } from 'node:timers/promises';
import { NameMoves } from '../../../compute-node/cluster/io/name-moves.ts';
import { nextManifest, originManifest } from '../../../compute-node/cluster/manifests.ts';
import { withOldRunsSealed } from '../../../compute-node/log/take-over/seal.ts';
import { MIN_PAUSE_MS } from '../../../compute-node/log/write/io/floor-keeper.ts';
import type { ComputeContext } from '../../../compute-node/timelines/context.ts';
import { OpenPointsInTime } from '../../../compute-node/timelines/open-points-in-time.ts';
import type { ResolvedPoint } from '../../../compute-node/timelines/point-in-time-resolver.ts';
import { NO_EPOCH } from '../../../src/log/epoch.ts';
import { type Lsn, NO_LSN, type NodeId, toLsn, type VolumeId } from '../../../src/log/lsn.ts';
import { isSealed } from '../../../src/log/run.ts';
import { decodeName, encodeName } from '../../../src/register/codec.ts';
import { type ManifestValue, REGISTER_FORMAT } from '../../../src/register/values.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import { ManualClock } from '../manual-clock.ts';

const volume = 'vol0000000000001' as VolumeId;
const NODES = [...'abcdef'] as NodeId[];

/** Each opening but the last writes five records. */
function afterOpenings(count: number): ManifestValue {
  let manifest = originManifest({ volume, epoch: NO_EPOCH, pgPages: 8, members: NODES });
  for (let number = 1; number <= count; number += 1) {
    const vdl = number === 1 ? NO_LSN : toLsn(headRun(manifest.runs).firstLsn + 4);
    const tenure = { epoch: { number, writerId: 'w' }, lal: 1_000, wallMicros: number, rewindTo: null };
    manifest = nextManifest(manifest, { vdl, tails: [vdl], lastCommitTimeMicros: 0 }, tenure);
  }
  return manifest;
}

export const HISTORY_CASES: Readonly<Record<string, () => Promise<void>>> = {
  async 'a run is sealed only when four nodes have it in page form'() {
    const manifest = afterOpenings(3);
    const isSealedWith = (nodes: number): boolean =>
      withOldRunsSealed(manifest, {
        retention: { format: REGISTER_FORMAT, volume, floor: NO_LSN, windowMs: 0, dropped: false, pins: [] },
        keptRuns: 0,
        sealableLsn: (_pg, node) => (NODES.indexOf(node) < nodes ? headRun(manifest.runs).firstLsn : NO_LSN),
      }).runs.some(isSealed);
    same([0, 1, 3, 4, 6].map(isSealedWith), [false, false, false, true, true]);
  },

  async 'a new epoch learns of an open point in time before it may raise the GC horizon'() {
    const periodic: { intervalMs: number; run: () => void }[] = [];
    let held: Lsn[] = [];
    const pointsInTime = new OpenPointsInTime({
      clock: new ManualClock(),
      timers: { every: (intervalMs: number, run: () => void) => periodic.push({ intervalMs, run }) },
      volumes: {
        holdPast: async () => ({ past: {} }),
        current: async () => ({ log: { past: { holdReadPoint: (_: string, lsn: Lsn) => held.push(lsn) } } }),
      },
    } as unknown as ComputeContext);
    const manifest = afterOpenings(1);
    const { id: run, firstLsn: lsn } = headRun(manifest.runs);
    await pointsInTime.open({ name: 'main', point: { volume, run, lsn }, manifest } as ResolvedPoint);
    // A new epoch begins without holds, and waits at least MIN_PAUSE_MS.
    held = [];
    for (const timer of periodic) if (timer.intervalMs < MIN_PAUSE_MS) timer.run();
    await settle();
    same(held, [lsn]);
  },

  async 'a stalled switch cannot move the name again after the rollback'() {
    const [blue, green] = [volume, 'vol0000000000002' as VolumeId];
    const main = {
      format: REGISTER_FORMAT,
      name: 'main',
      registerMembers: NODES,
      registerGeneration: 0,
    } as const;
    let value = encodeName({ ...main, volume: blue });
    const change = async (
      _key: string,
      _members: unknown,
      next: (bytes: Uint8Array) => Uint8Array | null,
    ) => {
      value = next(value) ?? value;
      return { content: { value } };
    };
    const options = {
      registers: { change },
      members: NODES,
      table: { learn: () => {} },
    };
    const names = new NameMoves(options as unknown as ConstructorParameters<typeof NameMoves>[0]);
    const switchOver = (): Promise<boolean> => names.bind({ ...main, volume: green }, blue, 1);
    const rollBack = (): Promise<boolean> => names.bind({ ...main, volume: blue }, green, 2);
    same([await switchOver(), await rollBack(), await switchOver()], [true, true, false]);
    same(decodeName(value).volume, blue);
  },
};
