/** The main thread and the writer thread write in turn, and share one cache. Each must see every page's right version. */
import { expect, it } from 'vitest';
import { SharedPages } from '../../../../../compute-node/engine/cache/shared-pages.ts';
import { ShortPages } from '../../../../../compute-node/engine/short-path/short-pages.ts';
import type { Host } from '../../../../../compute-node/engine/worker/vfs/host.ts';
import { VolumeState } from '../../../../../compute-node/engine/worker/volume-state.ts';
import { NO_LSN, toLsn, toPageNumber } from '../../../../../src/log/lsn.ts';
import { diffPage } from '../../../../../src/log/page-diff.ts';
import type { PageChange } from '../../../../../src/log/record.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const PAGES = 6;
const CACHE_BYTES = 4 * 4_096;

function play(seed: number): void {
  const random = new SeededRandom(seed);
  /** The page that each LSN has changed. A version's content is its LSN. */
  const log = [0];
  let [vdl, told] = [NO_LSN, NO_LSN];
  const versionAt = (page: number, at: number) => Math.max(0, log.lastIndexOf(page, at));
  const contentOf = (lsn: number) =>
    new Uint8Array(Uint32Array.from({ length: 1_024 }, (_, i) => (i === 0 ? lsn : 0)).buffer);
  const lsnIn = (data: Uint8Array) => new DataView(data.buffer, data.byteOffset).getUint32(0, true);
  const shared = SharedPages.create(CACHE_BYTES);
  const main = new ShortPages(NO_LSN, () => shared, { count: 0 });
  const host = { vdl: () => vdl, wantUpdates: () => {} } as unknown as Host;
  const thread = new VolumeState(host, {
    headLsn: NO_LSN,
    pageCacheBytes: CACHE_BYTES,
    pages: shared,
    role: 'writer',
    isWrittenElsewhere: false,
    onSubmit: () => {},
    onSubmitLarge: () => {},
    onStatisticsChanged: () => {},
  });
  const fetches: { page: number; at: number }[] = [];
  const commit = (): [PageChange[], Uint8Array[]] => {
    const page = 1 + random.below(PAGES);
    const base = versionAt(page, log.length - 1);
    const frame = contentOf(log.push(page) - 1);
    return [
      [diffPage(toPageNumber(page), base === 0 ? null : contentOf(base), frame) as PageChange],
      [frame],
    ];
  };
  const handOver = (): void => {
    if (main.head > told) thread.adopt(main.head, main.versionsAbove(told));
    told = main.head;
  };
  const actions = [
    () => main.putOwn(...commit()),
    () => {
      handOver();
      const [changes, frames] = commit();
      told = thread.submit(changes, frames);
      if (random.chance(0.8)) main.follow(changes);
      else main.skipTo(told);
    },
    () => {
      vdl = toLsn(vdl + random.below(log.length - vdl));
      main.advance(vdl, () => false);
    },
    // A resting thread still tidies, and takes the responses to its read-ahead.
    () => thread.advance(),
    () => {
      const { page, at } = fetches.shift() ?? { page: 0, at: 0 };
      const lsn = versionAt(page, at);
      if (page > 0) thread.cache.putFetched(page, lsn, at, lsn === 0 ? null : contentOf(lsn), 'scan');
    },
    () => {
      handOver();
      fetches.push({ page: 1 + random.below(PAGES), at: vdl });
      for (let page = 1; page <= PAGES; page += 1) {
        const found = thread.cache.peek(page, main.head);
        const wanted = versionAt(page, main.head);
        // Storage has nothing above VDL.
        if (found !== null || wanted > vdl) expect(found && lsnIn(found), `seed ${seed}`).toBe(wanted);
      }
    },
  ];
  for (let step = 0; step < 80; step += 1) {
    random.pick(actions)();
    for (let page = 1; page <= PAGES; page += 1) {
      for (const at of [vdl, main.head]) {
        const found = main.peek(page, at);
        if (found !== null && lsnIn(found) !== versionAt(page, at))
          expect.fail(`seed ${seed}: page ${page} at ${at}`);
      }
    }
  }
}

it('gives neither thread a wrong version, and the writer thread all versions above VDL', () => {
  for (let seed = 0; seed < Math.max(100, scaledRuns(500)); seed += 1) play(seed);
});
