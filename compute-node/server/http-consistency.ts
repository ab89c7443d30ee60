/** How fresh a request's results must be: by its own words, else by its path, else by its volume. */
import type { IncomingMessage } from 'node:http';
import { isVolumePattern, matchesVolume } from '../../src/access/roles.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import {
  CONSISTENCY_WORDS,
  type Consistency,
  parseConsistency,
  STRONG,
  withMaxStaleness,
} from '../session/consistency.ts';
import type { VolumeCall } from './volume-call.ts';

/** The first whose pattern names a volume is its default. */
export type DefaultConsistencies = readonly { readonly volumes: string; readonly consistency: Consistency }[];

/** `main=session,reports-*=snapshot:500`. */
export function parseDefaultConsistencies(text: string): DefaultConsistencies {
  return text.split(',').map((part) => {
    const [, volumes, level, milliseconds] =
      /^([^=]+)=(strong|session|snapshot)(?::(\d+))?$/.exec(part.trim()) ?? [];
    if (!isVolumePattern(volumes)) {
      throw new TidemarkError(
        'BAD_REQUEST',
        `"${part}" is not VOLUME=LEVEL: write main=session, or with a maximum staleness in milliseconds reports-*=snapshot:500`,
      );
    }
    return { volumes, consistency: withMaxStaleness(parseConsistency(level, null), milliseconds) };
  });
}

export function consistencyOf(
  { headers }: IncomingMessage,
  call: Pick<VolumeCall, 'volume' | 'place'>,
  defaults: DefaultConsistencies,
): Consistency {
  return chooseConsistency((name) => headers[name], call, defaults);
}

/** `said`: null or undefined where the client has not. */
export function chooseConsistency(
  said: (name: (typeof CONSISTENCY_WORDS)[number]) => unknown,
  { volume, place }: Pick<VolumeCall, 'volume' | 'place'>,
  defaults: DefaultConsistencies,
): Consistency {
  const [level, minLsn, staleness] = CONSISTENCY_WORDS.map(said);
  if (level != null) return withMaxStaleness(parseConsistency(level, minLsn), staleness);
  const usual = defaults.find(({ volumes }) => matchesVolume(volumes, volume))?.consistency ?? STRONG;
  // Who asks for a place to read at, or allows for staleness, does not want to wait for the holder.
  const isEased = place !== null || staleness != null;
  if (!isEased && (minLsn == null || usual.level === 'strong')) {
    return minLsn == null ? usual : parseConsistency(null, minLsn);
  }
  return withMaxStaleness({ ...usual, ...parseConsistency('session', minLsn) }, staleness);
}
