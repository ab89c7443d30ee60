/** The rules of two regions that the simulator does not reach. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { headState } from '../../../../../compute-node/features/global/link/history.ts';
import type { RegionLink } from '../../../../../compute-node/features/global/link/link.ts';
import type { Pull, View } from '../../../../../compute-node/features/global/link/messages.ts';
import type { GlobalState } from '../../../../../compute-node/features/global/link/state.ts';
import { firstIdOf } from '../../../../../compute-node/features/global/link/roster.ts';
import { LogSource, logReaderOf } from '../../../../../compute-node/features/global/log/source.ts';
import { HistoryPuller } from '../../../../../compute-node/log/read/io/pull-history.ts';
import { READER_EXPIRY_MS } from '../../../../../compute-node/log/write/io/floor-keeper.ts';
import { SlotGuard } from '../../../../../compute-node/volumes/guard.ts';
import { modeOf, VolumeModes } from '../../../../../compute-node/volumes/modes.ts';
import { Drops } from '../../../../../compute-node/timelines/drops.ts';
import { pinPoint } from '../../../../../compute-node/timelines/pins/pins.ts';
import { pointOf, RetainedState } from '../../../../../compute-node/timelines/retained-state.ts';
import { rewind } from '../../../../../compute-node/timelines/rewind.ts';
import type { State } from '../../../../../src/backup/piece.ts';
import { DEFAULT_DEADLINES } from '../../../../../src/base/deadlines.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { decodeHistoryRecords } from '../../../../../src/log/history-records.ts';
import { toLsn } from '../../../../../src/log/lsn.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../../../../src/timeline/resolve-point-in-time.ts';
import {
  closeRegions,
  common,
  cut,
  POLLING,
  type Region,
  read,
  twoRegions,
  UNOBSERVED,
  write,
} from '../../../../support/features/global/memory-regions.ts';
import { setWallClock } from '../../../../support/features/global/region-cases/steps.ts';
import { untilTruthy } from '../../../../support/until.ts';
import { closeVolume } from '../../../../support/compute/close-volume.ts';

const [US, EU] = [firstIdOf('us'), firstIdOf('eu')];

function pullAfter(state: State): Pull {
  const after = { ...state, copy: US };
  return { kind: 'pull', after, data: after };
}

afterEach(async () => {
  vi.restoreAllMocks();
  await closeRegions();
});

describe('the first copy', () => {
  it("replaces an unused volume, and has the settings and the pages beyond the database's end", async () => {
    const { us, eu, add } = await twoRegions();
    await write(us, 9, 7);
    await add();
    expect(await read(eu, 9)).toBe(7);
    expect((await eu.directory.settings.read((await eu.open()).log.volume)).foreignKeys).toBe(false);
  });

  it('does not replace a volume whose first write arrives while it is being frozen', async () => {
    const { eu, add } = await twoRegions();
    (await eu.open()).engine.drain = () => write(eu, 2, 5);
    await expect(add()).rejects.toMatchObject({ code: 'VOLUME_EXISTS' });
    expect([await read(eu, 2), modeOf(await eu.open()).kind]).toEqual([5, 'writable']);
  });

  it('is refused by a cluster with another LSN allocation limit', async () => {
    const { add } = await twoRegions(2_000);
    await expect(add()).rejects.toMatchObject({ code: 'UNSUPPORTED' });
  });
});

describe('a drop that has already read the mode', () => {
  it('is refused if a region is added before it removes the name', async () => {
    const { us, eu, add } = await twoRegions();
    const { names } = us.directory;
    const drop = names.drop.bind(names);
    names.drop = (named) => add().then(() => drop(named));
    await expect(new Drops(us.context).drop('main', { force: true })).rejects.toMatchObject({
      code: 'WRONG_MODE',
    });
    expect([await us.state(), await eu.state()]).toMatchObject([
      { phase: 'primary' },
      { phase: 'secondary' },
    ]);
  });

  it('leaves no copy behind if it removes the name just after the mode has changed', async () => {
    const { us, eu, add } = await twoRegions();
    const named = await us.volumes.lookup('main');
    const { names } = us.directory;
    const claim = names.claim.bind(names);
    names.claim = (...args) => names.drop(named).then(() => claim(...args));
    await expect(add()).rejects.toMatchObject({ code: 'VOLUME_DROPPED' });
    expect([await us.directory.lookup('main'), await eu.directory.lookup('main')]).toEqual([null, null]);
  });
});

describe("the primary region's GC horizon", () => {
  /** Returns a list that collects the LSNs which are held for the secondary region. */
  async function watchHolds({ open }: Region): Promise<number[]> {
    const { past } = (await open()).log;
    const hold = past.holdReadPoint.bind(past);
    const held: number[] = [];
    past.holdReadPoint = (reader, lsn, forMs) => {
      if (reader === logReaderOf(EU) && forMs === READER_EXPIRY_MS) held.push(lsn);
      hold(reader, lsn, forMs);
    };
    return held;
  }

  it('is held for a region that advances or has caught up, but not for one that is stuck', async () => {
    const { us } = await twoRegions();
    const { log } = await us.open();
    const first = log.vdl;
    for (const byte of [1, 2]) await write(us, 2, byte);
    const held = await watchHolds(us);
    const state = { copy: US, primary: US, earlier: [] };
    const source = new LogSource(
      { log, state, context: us.context, contact: () => ({}) } as unknown as RegionLink,
      EU,
    );
    for (const applied of [0, 0, 1, 0, 1, 2, 2])
      await source.read(pullAfter(headState(log.past.manifest, toLsn(first + applied))));
    expect(held.map((lsn) => lsn - first)).toEqual([0, 1, 2, 2]);
  });

  it('is held at the state of the first copy before that is sent', async () => {
    const { us, add } = await twoRegions();
    const { modes } = us.context;
    const change = modes.change.bind(modes);
    let held: number[] = [];
    modes.change = async (...args) => {
      modes.change = change;
      const opened = await change(...args);
      held = await watchHolds(us);
      return opened;
    };
    let copied = -1;
    us.regions.upload = async () => {
      copied = (await us.open()).log.vdl;
      throw new TidemarkError('UNAVAILABLE', 'cut');
    };
    await expect(add()).rejects.toThrow(/cut/);
    expect(held[0]).toBe(copied);
  });
});

describe('a pair of regions', () => {
  it('finds a page that differs, from either region', async () => {
    const { us, eu, add } = await twoRegions();
    await write(us, 9, 7);
    const { upload } = us.regions;
    us.regions.upload = (to, name, frames) =>
      upload(
        to,
        name,
        (async function* () {
          for await (const frame of frames) {
            if (frame.kind === 'pages') frame.bytes[frame.bytes.length - 1] = 8;
            yield frame;
          }
        })(),
      );
    await add();
    for (const { global } of [us, eu])
      expect(await global.verify('main', UNOBSERVED)).toMatchObject({ differingPages: 1, examples: [9] });
  });

  it('can repeat a verification whose volume is closed while it reads pages', async () => {
    const { us, add } = await twoRegions();
    await write(us, 9, 7);
    await add();
    const { read } = RetainedState.prototype;
    vi.spyOn(RetainedState.prototype, 'read').mockImplementationOnce(async function (
      this: RetainedState,
      pages,
    ) {
      await closeVolume(us.volumes, 'main', new TidemarkError('DEPOSED', 'closed by the test'));
      return read.call(this, pages);
    });
    const onProgress = vi.fn();
    const verifying = us.global.verify('main', { ...UNOBSERVED, onProgress });
    await expect(verifying).rejects.toMatchObject({ code: 'DEPOSED' });
    expect(onProgress).not.toHaveBeenCalled();
    expect(await us.global.verify('main', UNOBSERVED)).toMatchObject({ differingPages: 0 });
  });

  it("gives the secondary region the node's own deadline to catch up for a switchover", async () => {
    const { us, add } = await twoRegions();
    const deadlines = { ...DEFAULT_DEADLINES, catchUpMs: 70 };
    Object.assign(us.context, { timers: { ...common.timers, deadlines } });
    vi.spyOn(LogSource.prototype, 'read').mockRejectedValue(new TidemarkError('UNAVAILABLE', 'stalled'));
    await add();
    await write(us, 2, 5);
    await expect(us.global.switchover('main', 'eu')).rejects.toThrow(/more than 70 ms behind/);
  });

  it('becomes writable after a refused switchover, and never offers that promotion number again', async () => {
    const { us, eu, add } = await twoRegions();
    await add();
    const { call } = eu.regions;
    // The log of the frozen volume does not arrive.
    eu.regions.call = async (...args) => {
      const reply = await call(...args);
      if (args[1].question.kind !== 'pull' || reply.view?.phase !== 'offering') return reply;
      throw new TidemarkError('UNAVAILABLE', 'lost');
    };
    await write(us, 2, 1);
    await untilTruthy(async () => (await read(eu, 2)) === 1, POLLING);
    await expect(us.global.switchover('main', 'eu')).rejects.toThrow(/refused the switchover/);
    expect([await us.state(), await eu.state()]).toMatchObject([
      { phase: 'primary', number: 1, lastOffer: 2 },
      { phase: 'secondary', number: 1, lastOffer: 2 },
    ]);
    setWallClock(eu, 0);
    await eu.global.promote('main', { allowDataLoss: true, force: false, keyGap: 0 });
    expect(await eu.state()).toMatchObject({ phase: 'primary', number: 1_002 });
  });

  it('switches over to a region that has not yet heard of a promotion', async () => {
    const { us, eu, add } = await twoRegions();
    await add();
    const heal = cut(us, eu);
    await eu.global.promote('main', { allowDataLoss: true, force: false, keyGap: 0 });
    const { number } = await eu.state();
    heal();
    await us.global.switchover('main', 'us');
    expect(await us.state()).toMatchObject({ phase: 'primary', number: number + 1 });
  });

  it('ignores the requests of another pair', async () => {
    const { us, add, ask } = await twoRegions();
    await add();
    await ask({ kind: 'detach', copy: firstIdOf('eu') }, { pair: 'another' });
    expect(await us.state()).toMatchObject({ phase: 'primary' });
  });

  it('sends no view from a compute node that cannot confirm its epoch', async () => {
    const { us, add, ask } = await twoRegions();
    await add();
    (await us.open()).log.confirmReadable = () => Promise.reject(new TidemarkError('NO_QUORUM', 'cut off'));
    await expect(ask({ kind: 'exchange' })).rejects.toMatchObject({ code: 'NO_QUORUM' });
  });

  it('sends no log after a state that the primary region never had', async () => {
    const { us, add, ask } = await twoRegions();
    await add();
    const { log } = await us.open();
    const { lsn, micros } = headState(log.past.manifest, log.vdl);
    await write(us, 2, 1);
    expect((await ask(pullAfter({ lsn, micros }))).gone).toBeNull();
    expect((await ask(pullAfter({ lsn, micros: micros + 1 }))).gone).toMatch(/never had/);
  });

  it('sends no log to a region with another promotion number', async () => {
    const { us, add, ask } = await twoRegions();
    await add();
    const { log } = await us.open();
    const after = headState(log.past.manifest, log.vdl);
    await write(us, 2, 1);
    const recordsFor = async (number: number) =>
      decodeHistoryRecords((await ask(pullAfter(after), { number })).bytes).length;
    expect([await recordsFor(0), await recordsFor(1)]).toEqual([0, 1]);
  });

  it.each<Partial<View>>([{ number: 0 }, { phase: 'demoted' }])(
    'applies no log from a region with %o',
    async (fields) => {
      const { us, eu, add } = await twoRegions();
      const { call } = eu.regions;
      /** The LSN after which each request for the log asked, from the one with the altered reply on. */
      const asked: number[] = [];
      eu.regions.call = async (...args) => {
        const { question } = args[1];
        if (question.kind !== 'pull') return call(...args);
        if (asked.length > 0) asked.push(question.after.lsn);
        const reply = await call(...args);
        if (asked.length > 0 || decodeHistoryRecords(reply.bytes).length === 0) return reply;
        asked.push(question.after.lsn);
        return { ...reply, view: { ...(reply.view as View), ...fields } };
      };
      await add();
      await write(us, 2, 1);
      await untilTruthy(() => asked.length > 1, POLLING);
      expect(asked[1]).toBe(asked[0]);
    },
  );

  it('becomes stale if the log is gone, and the copy can still be read and promoted', async () => {
    const { us, eu, add } = await twoRegions();
    await write(us, 2, 1);
    await add();
    vi.spyOn(HistoryPuller.prototype, 'pull').mockRejectedValue(new TidemarkError('GONE', 'collected'));
    await write(us, 2, 2);
    await untilTruthy(async () => (await eu.state()).stale, POLLING);
    expect((await eu.state()).stale).toMatch(/left the primary region's history window/);
    await eu.global.promote('main', { allowDataLoss: true, force: false, keyGap: 0 });
    expect([await eu.state(), await read(eu, 2)]).toMatchObject([{ phase: 'primary', stale: null }, 1]);
  });

  it('keeps its tail under other names if a snapshot has one of the usual ones', async () => {
    const { us, eu, add } = await twoRegions();
    await add();
    const { log } = await us.open();
    const pin = { name: `${SNAPSHOT_PIN_PREFIX}tail-1`, point: pointOf(log, log.vdl) };
    await pinPoint(us.directory.registers, await us.volumes.lookup('main'), log.past.manifest, pin);
    const heal = cut(us, eu);
    await write(us, 2, 1);
    await eu.global.promote('main', { allowDataLoss: true, force: false, keyGap: 0 });
    heal();
    const following = (state: GlobalState): GlobalState | false => state.phase === 'secondary' && state;
    const { tails } = await untilTruthy(() => us.state().then(following, () => false as const), POLLING);
    expect(tails).toMatchObject([{ snapshot: 'tail-2', base: 'fork-2' }]);
  });

  it('needs force to detach without contact', async () => {
    const { us, eu, add } = await twoRegions();
    await add();
    cut(us, eu);
    await expect(us.global.detach('main', false)).rejects.toThrow(/did not confirm/);
    expect(await us.state()).toMatchObject({ phase: 'primary' });
    expect(await us.global.detach('main', true)).toMatchObject({ isOtherDetached: false });
  });

  it('keeps a demoted region frozen, with its data, if it does not have the fork', async () => {
    const { us, add, ask } = await twoRegions();
    await add();
    await write(us, 2, 1);
    const fork = { lsn: toLsn(1), micros: 1 };
    await ask(
      { kind: 'exchange' },
      {
        phase: 'primary',
        number: 2,
        primary: EU,
        earlier: [await us.state()],
        promotion: { fork, start: fork },
      },
    );
    const isSettled = ({ stale, phase }: GlobalState): boolean => stale !== null || phase === 'secondary';
    await untilTruthy(() => us.state().then(isSettled, () => false), POLLING);
    expect([(await us.state()).phase, await read(us, 2)]).toEqual(['demoted', 1]);
  });

  it('does not repeat a backtrack if another run was opened while the process stalled', async () => {
    const { us, eu, add } = await twoRegions();
    await add();
    await write(us, 2, 1);
    const { log } = await us.open();
    const target = pointOf(log, log.vdl);
    await write(us, 2, 2);
    await untilTruthy(async () => (await read(eu, 2)) === 2, POLLING);
    const named = await eu.volumes.lookup('main');
    const { reopen } = SlotGuard.prototype;
    const transition = eu.volumes.transition.bind(eu.volumes);
    const shown = new Promise((resolve) => {
      const stall = async (guard: SlotGuard, ...[reason, how]: Parameters<SlotGuard['reopen']>) => {
        eu.global.stop();
        // Meanwhile the copy is detached, reopened and written to.
        const mode = modeOf(await eu.open());
        await new VolumeModes({ ...common, ...eu }).swap(named, mode, {
          kind: 'writable',
          manager: null,
          features: {},
        });
        await reopen.call(guard, reason, { find: () => named, force: true });
        await write(eu, 2, 3);
        const rewound = await reopen.call(guard, reason, how);
        resolve(read(eu, 2));
        return rewound;
      };
      eu.volumes.transition = (name, by, work) =>
        transition(name, by, (guard) => {
          if (by === 'backtrack') guard.reopen = (reason, how) => stall(guard, reason, how);
          return work(guard);
        });
    });
    await rewind(
      us.context,
      await us.volumes.lookup('main'),
      target,
      new TidemarkError('DEPOSED', 'backtracked'),
    );
    expect(await shown).toBe(3);
  });

  it('needs force for a promotion before the limit is known to be armed', async () => {
    const { us, eu, add } = await twoRegions();
    // The secondary region never answers as one that follows.
    us.regions.call = async (name, request) => {
      const reply = await eu.global.respond(name, request);
      return { ...reply, view: reply.view && { ...reply.view, position: null } };
    };
    add(1_000).catch(() => null);
    await untilTruthy(() => eu.state().catch(() => null), POLLING);
    await expect(eu.global.promote('main', { allowDataLoss: true, force: false, keyGap: 0 })).rejects.toThrow(
      /may not enforce/,
    );
  });
});
