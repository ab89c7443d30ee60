/**
 * Measures the servers' CPU time for what applications send: one statement on a new HTTP stream, long texts from an
 * ORM, `LIMIT ?`, pages of rows and `RETURNING`. This release, the one at --beside and PostgreSQL run at the same
 * time, and take short turns in alternating order. Work that a server defers beyond its turn is not counted.
 *
 * Every response must have the right number of rows, and all systems must agree on the values of a few calls.
 * Each round adds two turns to the first. --seconds scales the turns, and --warm-up the number of calls before them.
 */
import type { Case, System } from '../applications/application.ts';
import { type Measured, outcomeOf } from '../applications/outcome.ts';
import { postgresSystems } from '../applications/postgres.ts';
import { SITE } from '../applications/site.ts';
import { withTidemark } from '../applications/tidemark.ts';
import { requireEqualRows, takeTurns, USUAL_CLIENTS, warmUp } from '../applications/turns.ts';
import { chooseByName } from '../cases.ts';
import type { Suite, SuiteContext } from '../suite.ts';

/** A turn takes this share of --seconds. A single client has no target, and gets shorter turns. */
const TURN_SHARE = { several: 0.08, single: 0.03 };
/** A new cluster gets this many point selects for each second of --warm-up. */
const FIRST_CALLS = 12_000;

export const applications: Suite = {
  name: 'applications',
  about: "the servers' CPU time for the statements of ORMs, on one volume and on 200, beside PostgreSQL",
  takes: ['cases', 'beside'],
  run: async (context) => {
    const cases = chooseByName(SITE.cases, context.cases);
    const measure = (...releases: System[]): Promise<void> => measureCases(context, cases, releases);
    await withTidemark(context, SITE, undefined, (ours) =>
      context.beside === undefined
        ? measure(ours)
        : withTidemark(context, SITE, context.beside, (theirs) => measure(ours, theirs)),
    );
    return { tables: [], targets: [], results: {} };
  },
};

async function measureCases(
  context: SuiteContext,
  cases: readonly Case[],
  releases: readonly System[],
): Promise<void> {
  const { load, say } = context;
  const hasPeers = ({ volumes }: Case): boolean => volumes === 1;
  const peers = cases.some(hasPeers) ? await postgresSystems(context, SITE) : [];
  const warmReleases = async (what: Case, calls: number): Promise<void> => {
    for (const release of releases) await warmUp(release, what, (calls * load.warmUpMs) / 1_000);
  };
  say('Warming up…');
  await warmReleases(SITE.cases[0]!, FIRST_CALLS);
  const measured: Measured[] = [];
  try {
    for (const what of cases) {
      say(`Measuring ${what.name}…`);
      const systems = hasPeers(what) ? [...releases, ...peers] : releases;
      await warmReleases(what, what.warmUpCalls);
      await requireEqualRows(systems, what);
      for (const clients of load.clients ?? [USUAL_CLIENTS, 1]) {
        const turnMs = load.durationMs * (clients === 1 ? TURN_SHARE.single : TURN_SHARE.several);
        const series = await takeTurns(systems, what, { clients, turns: 1 + 2 * load.rounds, turnMs });
        measured.push({ what, clients, series });
      }
    }
  } finally {
    context.found(outcomeOf(SITE.title, measured));
  }
}
