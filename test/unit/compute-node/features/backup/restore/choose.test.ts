import { describe, expect, it } from 'vitest';
import { Archive } from '../../../../../../compute-node/features/backup/archive/archive.ts';
import { objectCodec } from '../../../../../../compute-node/features/backup/archive/codec.ts';
import { DataKeys } from '../../../../../../compute-node/features/backup/archive/data-keys.ts';
import { chooseState } from '../../../../../../compute-node/features/backup/restore/choose.ts';
import { replay } from '../../../../../../compute-node/features/backup/restore/replay.ts';
import { StepWriter } from '../../../../../../src/backup/steps.ts';
import { toLsn, type VolumeId } from '../../../../../../src/log/lsn.ts';
import {
  MemoryObjectStore,
  MemoryPages,
} from '../../../../../support/features/backup/memory-object-store.ts';

const NOW = 1_000;
const state = (micros: number) => ({ lsn: toLsn(micros), micros });

/** Returns an archive of volumes called `main`, with a base and a log for each span. */
async function archiveOf(volumes: Record<string, readonly (readonly [number, number])[]>): Promise<Archive> {
  const store = new MemoryObjectStore();
  const archive = new Archive(store, objectCodec(new DataKeys(store, null)));
  for (const [volume, spans] of Object.entries(volumes)) {
    const backup = archive.at({ name: 'main', volume: volume as VolumeId, generation: 1 });
    for (const [first, last] of spans) {
      const [from, to] = [state(first), state(last)];
      await backup.putCopy({ kind: 'base', from, to: from }, 'copy', []);
      await backup.putLog({ from, to, level: 0 }, new StepWriter().add({ ...to, changes: [] }).bytes);
    }
  }
  return archive;
}

function choose(archive: Archive, micros: number | null, id: string | null = null) {
  return chooseState(
    archive,
    { name: 'main', id, pointInTime: micros === null ? null : { kind: 'time', micros } },
    NOW,
  );
}

it('refuses times that stamps ahead of the clock make uncertain', async () => {
  const archive = await archiveOf({
    a: [
      [10, 20],
      [20, 7_200_000_000],
    ],
  });
  await expect(choose(archive, 15)).resolves.toMatchObject({ bound: { value: 15 } });
  await expect(choose(archive, null)).resolves.toMatchObject({ bound: { by: 'lsn' } });
  await expect(choose(archive, 21)).rejects.toMatchObject({ code: 'CLOCK_SKEW' });
  const ago = { name: 'main', id: null, pointInTime: { kind: 'ago', micros: NOW - 15 } } as const;
  await expect(chooseState(archive, ago, NOW)).rejects.toMatchObject({ code: 'CLOCK_SKEW' });
});

it('refuses times inside a period that the label knows as wrongly stamped', async () => {
  const archive = await archiveOf({ a: [[10, 900]] });
  const label = { epoch: 1, sequence: 1, damaged: [], skewedSpans: [{ afterMicros: 20, beforeMicros: 500 }] };
  await archive.at({ name: 'main', volume: 'a' as VolumeId, generation: 1 }).putLabel(label as never);
  await expect(choose(archive, 100)).rejects.toMatchObject({ code: 'CLOCK_SKEW' });
  for (const value of [20, 500])
    await expect(choose(archive, value)).resolves.toMatchObject({ bound: { value } });
});

it('names the nearest points in time when the requested one is unavailable', async () => {
  const archive = await archiveOf({
    a: [
      [10, 20],
      [30, 40],
    ],
  });
  await expect(choose(archive, 25)).rejects.toMatchObject({
    nextStep: expect.stringMatching(/lsn:20 .* lsn:30/),
  });
  await expect(choose(archive, 5)).rejects.toMatchObject({
    nextStep: expect.stringMatching(/lsn:10 .* lsn:40/),
  });
  await expect(choose(archive, NOW + 1)).rejects.toMatchObject({ code: 'IN_FUTURE' });
});

it('refuses a time after the last commit, and says so if later ones are known', async () => {
  const archive = await archiveOf({ a: [[10, 20]] });
  await expect(choose(archive, 50)).rejects.toMatchObject({ code: 'BACKUP_BEHIND' });
  const { survey } = await choose(archive, null);
  await survey.archive.putLog({ from: state(30), to: state(40), level: 0 }, new Uint8Array(0));
  await expect(choose(archive, 50)).rejects.toMatchObject({ code: 'NO_BACKUP' });
});

it('never mistakes the empty main of a new cluster for the lost one', async () => {
  const archive = await archiveOf({ lost: [[10, 20]], new: [[30, 31]] });
  await expect(choose(archive, null)).rejects.toThrow(/several volumes/);
  await expect(choose(archive, 50)).rejects.toThrow(/several volumes/);
  expect((await choose(archive, 15)).survey.archive.id).toBe('lost.1');
  expect((await choose(archive, null, 'lo')).survey.archive.id).toBe('lost.1');
});

it("chooses the side of a deployment that had the name at the time, although both sides' backups cover it", async () => {
  const archive = await archiveOf({ blue: [[10, 90]], green: [[20, 90]] });
  const periods = { blue: { fromMicros: 0, toMicros: 50 }, green: { fromMicros: 50, toMicros: null } };
  for (const [volume, period] of Object.entries(periods)) {
    const label = { epoch: 1, sequence: 1, damaged: [], droppedAtMicros: null, namePeriods: [period] };
    await archive.at({ name: 'main', volume: volume as VolumeId, generation: 1 }).putLabel(label as never);
  }
  const chosen = await Promise.all([49, 50, null].map((micros) => choose(archive, micros)));
  expect(chosen.map(({ survey }) => survey.archive.id)).toEqual(['blue.1', 'green.1', 'green.1']);
});

describe('when the side that lost the name has an outdated label', () => {
  const period = (fromMicros: number, toMicros: number | null = null) => ({ fromMicros, toMicros });
  async function chosenWith(labels: Record<'blue' | 'green', object>, times: readonly (number | null)[]) {
    const archive = await archiveOf({ blue: [[10, 90]], green: [[20, 90]] });
    for (const [volume, fields] of Object.entries(labels)) {
      const label = {
        epoch: 1,
        sequence: 1,
        damaged: [],
        droppedAtMicros: null,
        clusterId: 'c',
        begunAtMicros: 10,
      };
      await archive
        .at({ name: 'main', volume: volume as VolumeId, generation: 1 })
        .putLabel({ ...label, ...fields } as never);
    }
    const chosen = await Promise.all(times.map((micros) => choose(archive, micros)));
    return chosen.map(({ survey }) => survey.archive.place.volume);
  }

  it.each([{}, { namePeriods: [period(0)] }])("follows the successor's label, over %j", async (blue) => {
    const green = { namePeriods: [period(50)] };
    expect(await chosenWith({ blue, green }, [49, 50, null])).toEqual(['blue', 'green', 'green']);
  });

  it('follows a rollback that only one of the labels has', async () => {
    for (const labels of [
      { blue: { namePeriods: [period(0, 50), period(70)] }, green: { namePeriods: [period(50)] } },
      { blue: { namePeriods: [period(0)] }, green: { namePeriods: [period(50, 70)] } },
    ])
      expect(await chosenWith(labels, [49, 69, 70, null])).toEqual(['blue', 'green', 'blue', 'blue']);
  });

  it('prefers the living volume to one that was dropped before the switch, and does not take that for its past', async () => {
    const labels = { blue: { droppedAtMicros: 15 }, green: { namePeriods: [period(50)] } };
    expect(await chosenWith(labels, [null])).toEqual(['green']);
    await expect(chosenWith(labels, [12])).rejects.toThrow(/dropped volume/);
  });

  it("needs an id for a time that may precede a reset or be another customer's", async () => {
    const earlier = (ancestry?: object) =>
      chosenWith({ blue: { droppedAtMicros: 19 }, green: { begunAtMicros: 20, ancestry } }, [12]);
    for (const ancestry of [undefined, { first: 'blue' }, { first: 'expired' }])
      await expect(earlier(ancestry)).rejects.toThrow(/reset or dropped volume/);
    for (const ancestry of [{}, { first: 'green' }])
      await expect(earlier(ancestry)).rejects.toThrow(/a dropped volume/);
  });

  it.each([{ clusterId: 'another' }, { begunAtMicros: 60 }])(
    'does not take a volume with %j for the other side',
    async (blue) => {
      const green = { namePeriods: [period(50)] };
      await expect(chosenWith({ blue, green }, [null])).rejects.toThrow(/several volumes/);
    },
  );
});

it('applies no commit to a state with the same LSN and a different stamp', async () => {
  const archive = await archiveOf({ a: [[10, 20]] });
  const [backup] = await archive.named('main');
  const steps = new StepWriter().add({ ...state(30), changes: [] }).bytes;
  await backup?.putLog({ from: { lsn: toLsn(20), micros: 21 }, to: state(30), level: 0 }, steps);
  const { survey, bound } = await choose(archive, null);
  await expect(replay(survey, bound, new MemoryPages(), { onProgress() {}, onDamaged() {} })).rejects.toThrow(
    /a different history/,
  );
});
