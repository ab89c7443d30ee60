/** Tests how a request's options, path and volume determine its consistency level. */
import { describe, expect, it } from 'vitest';
import {
  chooseConsistency,
  parseDefaultConsistencies,
} from '../../../../../compute-node/server/http/consistency.ts';

const DEFAULTS = parseDefaultConsistencies('reports-live=strong, reports-*=snapshot:500');

function chosen(path: string, words: Readonly<Record<string, string>>) {
  const [volume = '', place = null] = path.split('~');
  return chooseConsistency((name) => words[name.replace('tidemark-', '')], { volume, place }, DEFAULTS);
}

describe('the consistency of a request', () => {
  it.each([
    ['main', {}, { level: 'strong' }],
    ['main', { 'min-lsn': '7' }, { level: 'strong', minLsn: 7 }],
    ['main~read', {}, { level: 'session' }],
    ['main', { 'max-staleness-ms': '20' }, { level: 'session', maxStalenessMs: 20 }],
    ['main', { consistency: 'snapshot', 'max-staleness-ms': '0' }, { level: 'snapshot', maxStalenessMs: 0 }],
    ['reports-live', {}, { level: 'strong' }],
    ['reports-eu', {}, { level: 'snapshot', maxStalenessMs: 500 }],
    ['reports-eu~read', {}, { level: 'session', maxStalenessMs: 500 }],
    ['reports-eu', { 'min-lsn': '7' }, { level: 'session', minLsn: 7, maxStalenessMs: 500 }],
    ['reports-eu', { consistency: 'strong' }, { level: 'strong' }],
  ])('to %s with %j is %j', (path, words, wanted) => {
    expect(chosen(path, words)).toEqual({ minLsn: 0, ...wanted });
  });

  it('is refused where it makes no sense', () => {
    expect(() => chosen('main', { 'max-staleness-ms': '1s' })).toThrow(/not a valid maximum staleness/);
    expect(() => chosen('main', { consistency: 'strong', 'max-staleness-ms': '5' })).toThrow(/never stale/);
    for (const text of ['snapshot', 'main=eventual', 'Main=session', 'main=snapshot:1s']) {
      expect(() => parseDefaultConsistencies(text)).toThrow(/is not VOLUME=LEVEL/);
    }
  });
});
