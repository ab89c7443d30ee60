/**
 * Tests which node counts as a volume's live primary before a takeover. The result is only advice, but bad
 * advice leaves a volume without a writer.
 */
import { describe, expect, it } from 'vitest';
import { summarizeSurvey } from '../../../../compute-node/cluster/io/primary-survey.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { StatusReply } from '../../../../src/messages/status.ts';

const VOLUME = 'v' as VolumeId;
const FRESH_MS = 100;
const OLD_MS = 1_600;

interface Seen {
  readonly primaryId?: string;
  readonly ageMs?: number;
  readonly uptimeMs?: number;
}

function reply({ primaryId = '', ageMs = 0, uptimeMs = 60_000 }: Seen): StatusReply {
  const segment = {
    volume: VOLUME,
    promisedEpoch: { number: 7, writerId: 'w' },
    installedEpoch: null,
    primaryId,
    primaryUrl: `http://${primaryId}`,
    primaryAgeMs: ageMs,
  };
  return { uptimeMs, segments: [segment] } as unknown as StatusReply;
}

function primaryBy(...seen: readonly Seen[]): string | null {
  return summarizeSurvey(VOLUME, 6, seen.map(reply)).primary?.computeId ?? null;
}

const hears: Seen = { primaryId: 'a', ageMs: FRESH_MS };
const deaf: Seen = { primaryId: 'a', ageMs: OLD_MS };

describe('the live primary of a volume', () => {
  it('is the one whose heartbeats arrive', () => {
    expect(primaryBy(hears, hears, hears)).toBe('a');
    expect(primaryBy(deaf, deaf, deaf)).toBeNull();
    expect(primaryBy({}, {}, {})).toBeNull();
  });

  it('may be silent for longer if the node that asks has longer deadlines', () => {
    expect(summarizeSurvey(VOLUME, 6, [deaf, deaf, deaf, deaf].map(reply), 3_000).primary?.computeId).toBe(
      'a',
    );
  });

  it('is the one heard last, when two are heard', () => {
    expect(primaryBy({ primaryId: 'b', ageMs: 300 }, hears, hears, hears)).toBe('a');
  });

  it('stays the primary while three nodes may hear it, counting those that did not respond', () => {
    expect(primaryBy(hears, hears, hears, deaf, deaf, deaf)).toBe('a');
    expect(primaryBy(hears, deaf, deaf)).toBe('a');
    expect(primaryBy(hears, hears, deaf, deaf)).toBe('a');
  });

  it('is gone when four nodes of six do not hear it: it has neither lease nor write quorum', () => {
    expect(primaryBy(hears, hears, deaf, deaf, deaf, deaf)).toBeNull();
    expect(primaryBy(hears, deaf, deaf, {}, deaf)).toBeNull();
  });

  it('is not gone because nodes have just started and were not found again yet', () => {
    const started: Seen = { uptimeMs: 500 };
    expect(primaryBy(hears, started, started, started, started, started)).toBe('a');
  });

  it('is reported together with the highest epoch', () => {
    expect(summarizeSurvey(VOLUME, 6, [reply(deaf)]).highestEpochNumber).toBe(7);
  });
});
