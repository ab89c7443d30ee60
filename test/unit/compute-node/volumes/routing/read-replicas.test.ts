/** When a follower asks its holder how far the volume is, and when it asks to follow again. */
import { describe, expect, it } from 'vitest';
import type { FollowedLog } from '../../../../../compute-node/log/replica/io/replica-log.ts';
import type { FollowedFeed } from '../../../../../compute-node/peers/link.ts';
import type { Peer } from '../../../../../compute-node/peers/messages.ts';
import {
  FollowedVolume,
  FollowedVolumes,
  type FollowedVolumesOptions,
} from '../../../../../compute-node/volumes/routing/read-replicas.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

describe('a follower', () => {
  it('counts staleness from its question, not from the answer', async () => {
    const clock = new ManualClock();
    const answers = [1, 2, 3, null, 4];
    const askNewest = async () => {
      clock.advance(300);
      return answers.shift();
    };
    const volume = new FollowedVolume(
      {} as FollowedLog,
      { askNewest } as FollowedFeed,
      () => Promise.reject(),
      clock,
    );
    expect(await volume.askRecent(500)).toBe(1);
    clock.advance(199);
    expect(await volume.askRecent(500)).toBe(1);
    clock.advance(1);
    expect(await volume.askRecent(500)).toBe(2);
    expect(await volume.askRecent(0)).toBe(3);
    // A holder that cannot say makes nothing fresher.
    expect(await volume.askRecent(0)).toBeNull();
    expect(await volume.askRecent(500)).toBe(4);
  });

  it.each([
    ['OVERLOADED', [0, 10, 70, 80]],
    ['UNAVAILABLE', [0, 10, 20, 30, 40, 50, 60, 70, 80, 90]],
  ] as const)('that is told %s again and again asks at the seconds %j', async (code, wanted) => {
    const clock = new ManualClock();
    const asked: number[] = [];
    const openFollowed = async (): Promise<never> => {
      asked.push(clock.uptimeMs() / 1_000);
      throw new TidemarkError(code, 'not now');
    };
    const options = { volumes: { openFollowed }, clock, logger: { log: () => undefined } };
    const followed = new FollowedVolumes(options as unknown as FollowedVolumesOptions);
    for (let i = 0; i < 10; i += 1) {
      followed.peek('app', {} as Peer);
      await new Promise((resolve) => setImmediate(resolve));
      clock.advance(10_000);
    }
    expect(asked).toEqual(wanted);
  });
});
