/** How backups, change streams and merges continue after the name has moved. */
import { deepStrictEqual } from 'node:assert';
import { maintainDropped } from '../../../../../compute-node/features/backup/closed/dropped.ts';
import { commitsAcross } from '../../../../../compute-node/features/changes/switches.ts';
import { divergenceOf } from '../../../../../compute-node/features/diff/merge/divergence.ts';
import type { DurableEnd } from '../../../../../compute-node/log/read/durable-end.ts';
import type { LogAdvance } from '../../../../../compute-node/log/read/io/commit-reader.ts';
import type { Lsn, PageNumber } from '../../../../../src/log/lsn.ts';
import { encodeRetention } from '../../../../../src/register/codec.ts';
import type { NameSwitch, VolumeState } from '../../../../../src/register/deployment.ts';
import { REGISTER_FORMAT } from '../../../../../src/register/values.ts';
import { ManualClock } from '../../../manual-clock.ts';
import type { Cases } from './common.ts';

const at = (lsn: number): VolumeState => ({ lsn: lsn as Lsn, micros: lsn });
const SWITCH = { from: 'blue', end: at(12), to: 'green', start: at(20) } as NameSwitch;
const NAMING = { name: 'app', periods: [], switches: [SWITCH] };

/** Returns true if the cleanup marks blue's backup as that of a dropped volume, while green has the name. */
async function marksBlue(features: object, namePeriods: [] | undefined): Promise<boolean> {
  let isMarked = false;
  const backup = {
    place: { name: 'app', volume: 'blue' },
    survey: async () => ({ label: { clusterId: 'c', droppedAtMicros: null, namePeriods } }),
    putLabel: async () => {
      isMarked = true;
    },
  };
  const value = encodeRetention({
    format: REGISTER_FORMAT,
    volume: SWITCH.from,
    floor: at(0).lsn,
    windowMs: 1,
    dropped: false,
    pins: [],
  });
  const context = {
    archive: { codec: { prepare: async () => {} } },
    lineage: { id: 'c', backupsNamed: async () => [backup] },
    directory: {
      lookup: async () => ({ volume: 'green', move: { generation: 2 } }),
      settings: { readMode: async () => ({ features }) },
      records: { read: async () => ({ volume: 'blue', registerMembers: [] }) },
      registers: { readVolume: async () => ({ content: { value } }) },
    },
    ...{ clock: new ManualClock(), retention: { horizon: async () => 0 } },
  };
  await maintainDropped(context as never, 'app');
  return isMarked;
}

export const CONTINUING_CASES: Cases = {
  async 'keeps the backup of the side without the name until the deployment finishes'() {
    // A label that was written before the deployment has no periods.
    for (const namePeriods of [undefined, [] as []]) {
      deepStrictEqual(await marksBlue({ naming: NAMING, deployment: { name: 'app' } }, namePeriods), false);
      deepStrictEqual(await marksBlue({ naming: NAMING }, namePeriods), true);
    }
  },

  async 'streams the old side to its end, and then the difference from the new side'() {
    const reader = {
      position: at(10),
      async next(): Promise<readonly LogAdvance[]> {
        reader.position = at(reader.position.lsn + 1);
        return [{ kind: 'commits', steps: [{ ...reader.position, changes: [] }] }];
      },
    };
    const pages = new Set([2 as PageNumber]);
    const commits = commitsAcross(SWITCH, reader, { lsn: SWITCH.end.lsn } as DurableEnd, async () => pages);
    const advances: LogAdvance[] = [];
    while (commits.position.lsn < SWITCH.start.lsn)
      advances.push(...(await commits.next({ lsn: SWITCH.start.lsn } as DurableEnd)));
    deepStrictEqual(advances, [
      ...[11, 12].map((lsn) => ({ kind: 'commits', steps: [{ ...at(lsn), changes: [] }] })),
      { kind: 'jump', cause: 'switch', volume: 'green', state: SWITCH.start, pages },
    ]);
  },

  async 'merges a clone of the other side from the point where it was cloned'() {
    // Green was cloned from blue at LSN 5, and the source at LSN 9. Green got the commits in between as rows.
    const cloneOfBlue = (volume: string, lsn: number) => ({
      point: { volume },
      path: [
        { volume, run: 0, firstLsn: lsn + 1, lastLsn: 30 },
        { volume: 'blue', run: 0, firstLsn: 1, lastLsn: lsn },
      ],
    });
    const lineage = {
      pathOf: async ({ path }: { path: unknown }) => path,
    };
    const [source, target] = [cloneOfBlue('dev', 9), cloneOfBlue('green', 5)];
    const base = await divergenceOf(lineage as never, source as never, target as never, NAMING);
    deepStrictEqual(base, { volume: 'blue', run: 0, lsn: 9 });
  },
};
