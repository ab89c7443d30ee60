/** Samples a backup that has not changed since its last trial restore, with at most four requests. */
import type { ArchiveSurvey } from './volume-archive.ts';

/** Checks one copy and one log that the newest state needs. Consecutive values of `turn` reach all their objects. */
export async function passesSpotCheck({ archive, catalogue }: ArchiveSurvey, turn: number): Promise<boolean> {
  const route = catalogue.route({ by: 'lsn', value: catalogue.newest?.lsn ?? 0 }) ?? [];
  const logs = route.filter(({ kind }) => kind === 'log');
  const copies = route.filter(({ kind }) => kind !== 'log');
  const [log, copy] = [logs[turn % logs.length], copies[turn % copies.length]];
  if (log !== undefined && (await archive.unreadable([log])).length > 0) return false;
  return copy === undefined || archive.seemsIntact(copy, Math.floor(turn / copies.length));
}
