import type { IncomingMessage, ServerResponse } from 'node:http';
import { describe, expect, it, vi } from 'vitest';
import { VolumeHeld } from '../../../../../compute-node/cluster/io/primary-survey.ts';
import { atPrimary } from '../../../../../compute-node/server/admin/at-primary.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';

const moved = new TidemarkError('DEPOSED', 'the volume has moved');

function exchange({ headersSent = false, readableDidRead = false } = {}) {
  return {
    request: { method: 'GET', readableDidRead } as IncomingMessage,
    response: { headersSent } as ServerResponse,
    proxy: vi.fn(async () => undefined),
  };
}

describe('an administration request that meets a failover', () => {
  it('runs again, and is forwarded to the new primary', async () => {
    const work = vi
      .fn<() => Promise<void>>()
      .mockRejectedValueOnce(moved)
      .mockRejectedValueOnce(new TidemarkError('VOLUME_HELD', 'reported by the target of a failover'))
      .mockRejectedValueOnce(new VolumeHeld('main', { computeId: 'two~1', url: 'http://two', ageMs: 0 }));
    const requested = exchange();
    await atPrimary(requested, null, work);
    expect(requested.proxy).toHaveBeenCalledExactlyOnceWith(
      { incarnation: 'two~1', url: 'http://two' },
      new Uint8Array(),
    );
  });

  it.each([
    ['its response has started', { headersSent: true }, moved],
    ['its upload was consumed', { readableDidRead: true }, moved],
    ['it may have committed', {}, new TidemarkError('OUTCOME_UNKNOWN', 'unknown', { cause: moved })],
  ])('fails if %s', async (_, state, error) => {
    const work = vi.fn(() => Promise.reject(error));
    await expect(atPrimary(exchange(state), null, work)).rejects.toBe(error);
    expect(work).toHaveBeenCalledOnce();
  });
});
