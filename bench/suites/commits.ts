/**
 * Compares the write path with that of the release at --beside: what commits cost, and what deferring their background
 * work could make worse. Without that flag, it compares this release with itself, which shows the machine's noise.
 *
 * Each release has a cluster with one storage process per zone, and the two take turns in alternating order. A turn
 * ends when its servers have settled. Its CPU time therefore includes deferred work, although its rate does not.
 * After each part, the volumes must hold as many updates as were acknowledged.
 *
 * --cases chooses parts (commits/parts.ts). --seconds scales the turns, --rounds their number, and --warm-up the
 * commits before them. --quick also uses a tenth of the volumes. The part `release` runs only by its own name.
 */
import { chooseByName } from '../cases.ts';
import { outcomeOf, type Part, runPart } from '../commits/part.ts';
import { allParts, FAILOVER } from '../commits/parts.ts';
import { type Side, withSide } from '../commits/side.ts';
import { THIS_RELEASE } from '../releases.ts';
import type { Suite, SuiteContext } from '../suite.ts';

export const commits: Suite = {
  name: 'commits',
  run: async (context) => {
    const chosen = chooseByName(allParts(context.isQuick ? 0.1 : 1), context.cases);
    for (const kind of new Set(chosen.map(({ clusters }) => clusters))) {
      const parts = chosen.filter(({ clusters }) => clusters === kind);
      context.say('Starting a cluster of each release…');
      await withSide(context, THIS_RELEASE, kind === 'distant', (ours) =>
        withSide(context, context.beside ?? THIS_RELEASE, kind === 'distant', (theirs) =>
          runParts(context, parts, ours, theirs),
        ),
      );
    }
    return { tables: [], targets: [], results: {} };
  },
};

async function runParts(
  context: SuiteContext,
  parts: readonly Part[],
  ours: Side,
  theirs: Side,
): Promise<void> {
  for (const part of parts) {
    context.say(`Measuring ${part.name}, ${Math.round(process.uptime())} s into the run…`);
    const outcome = outcomeOf(part, await runPart(part, [ours, theirs], context.load));
    context.found(context.beside === null ? { ...outcome, targets: [] } : outcome);
  }
  // After a failover, the check has already read from the storage nodes.
  if (parts.at(-1)?.name !== FAILOVER) await ours.requireStoredUpdates();
  context.say('The storage nodes have every acknowledged update.');
}
