/** Mutants of the rules that a global database needs for three or more regions. */
import { inCase, type Edit, type Mutant } from '../mutant.ts';
import { CALM, edit, mutant } from './global.ts';

const REGION_CASES = 'test/support/features/global/region-cases/cases.ts';
const THREE = { ...CALM, regions: 3 };

function byCase(name: string, rule: string, title: string, ...edits: Edit[]): Mutant {
  return { name: `global-${name}`, rule, ...inCase(REGION_CASES, title), edits };
}

export const MANY_REGION_MUTANTS: readonly Mutant[] = [
  byCase(
    'target-only-by-last-record',
    'A backtrack is repeated at any retained LSN with the same data.',
    'repeat backtracks to the same data',
    edit('log/rewind.ts', 'of lsnsWithDataOf(link, lsn)', 'of [lsn]'),
  ),
  mutant(
    'any-region-accepts',
    'Only the region that a switchover names accepts it.',
    { ...THREE, actions: ['switchover'] },
    edit('steps.ts', 'offer?.offeredTo === state.copy', 'offer !== null'),
  ),
  mutant(
    'result-from-another-log',
    'A forwarded result waits for a state of the current history, not for a bare LSN.',
    { ...THREE, actions: ['switchover', 'promote', 'absence'] },
    edit(
      'link/link.ts',
      'hasReached(this.state, globalLsnOf(position), state)',
      'position.other >= state.lsn',
    ),
  ),
  mutant(
    'fork-beyond-own-end',
    'A region that is behind the fork continues from its own end.',
    { ...THREE, actions: ['absence'] },
    edit('rejoin.ts', 'common.lsn === endOf(demoted, index)?.lsn', 'endOf(demoted, index) !== null'),
  ),
  mutant(
    'promotion-keeps-missed-tenures',
    "A promotion's succession ends with the tenure that its copy has reached.",
    { ...THREE, regions: 4, actions: ['double-promotion', 'uneven-outage', 'promote'] },
    edit('link/tenures.ts', '.slice(0, indexOf(succession, fork) + 1)', ''),
  ),
  byCase(
    'relays-own-lsns',
    'Relayed records keep their global LSNs.',
    'catches up on a backtrack',
    edit('log/source.ts', 'after.lsn - next.afterLsn', '0'),
  ),
  byCase(
    'relay-hides-backtrack',
    'A relayed opening names its data.',
    'catches up on a backtrack',
    edit('log/relay.ts', '{ ...FILLERS.target, lsn: data.lsn, data }', 'null'),
  ),
  byCase(
    'relays-beyond-fork',
    'Received records are relayed only up to the fork.',
    'a tail is never sent',
    edit('log/relay.ts', 'Math.min(other + (length ?? 0), fork.lsn)', '(other + (length ?? 0))'),
  ),
  byCase(
    'sends-own-tail',
    "A region's own earlier tenure is sent only up to the fork.",
    'a tail is never sent',
    edit('log/source.ts', 'fork?.lsn ?? end.lsn', 'end.lsn'),
  ),
  byCase(
    'relays-to-unknown-data',
    'Nothing is relayed to a copy with a record that the sender never had.',
    'rolled back',
    edit('log/relay.ts', 'covering.length === 0 && ownLsnOf(link, after.data) === null', 'false'),
  ),
  byCase(
    'anchor-ignores-time',
    'An anchor covers only states of the run that it was made for.',
    'rolled back',
    edit('link/anchors.ts', 'micros === state.micros', 'true'),
  ),
  byCase(
    'stale-before-all-deny',
    'A copy becomes stale only when every region has denied having its records.',
    'waits for another secondary',
    edit('log/puller.ts', 'if (awaited === null) return null;', 'return null;'),
  ),
  byCase(
    'ignores-own-tail',
    'A region also looks for missing records in its own log.',
    'from its own tail',
    edit('log/puller.ts', 'own.gone === undefined', 'false'),
  ),
  byCase(
    'secondary-without-tail',
    'A secondary region that is ahead of the fork keeps a tail.',
    'if a region has more',
    edit(
      'rejoin.ts',
      "state.phase === 'secondary' && hasNoTail",
      "state.phase === 'secondary' && fork !== null",
    ),
  ),
  byCase(
    'tail-reused',
    'Each tenure that wins gets a tail of its own.',
    'with one number',
    edit('rejoin.ts', ' && endsAt(link, tail.lsn)', ''),
  ),
  byCase(
    'promotes-behind',
    'A promotion needs force if a region has more.',
    'if a region has more',
    edit('role-changes.ts', 'hasReached(state, ours, theirs)', 'true'),
  ),
  byCase(
    'promotes-over-promotion',
    'A promotion needs force if a region reports another.',
    'knows of another promotion',
    edit('role-changes.ts', "view.phase === 'promoting' || outranks(view, state)", 'false'),
  ),
  byCase(
    'tie-has-no-winner',
    'The copy ids decide between tenures with the same number.',
    'with one number',
    edit('link/tenures.ts', 'one.primary < other.primary', 'false'),
  ),
  byCase(
    'earlier-promotion-wins',
    'The later of two promotions has the higher number.',
    'the later of two',
    edit('steps.ts', 'wallMsOf(context)', '0'),
  ),
  byCase(
    'switchovers-outrank-promotion',
    'A promotion outranks the switchovers that it has missed.',
    'outranks the switchovers',
    edit('steps.ts', '+ PROMOTION_STEP', '+ 1'),
  ),
  byCase(
    'hears-only-from-primary',
    'A region accepts a higher tenure from any region.',
    'through a third region',
    edit('link/link.ts', 'view.primary === state.copy', 'view.primary !== view.copy'),
  ),
  byCase(
    'switchover-drops-limits',
    'A switchover passes the armed limits on.',
    'only a region with a limit',
    edit('steps.ts', 'state.armed.filter((copy) => copy !== state.copy)', '[]'),
  ),
  mutant(
    'one-limit-is-enough',
    'The gate needs every region with an armed limit.',
    { ...THREE, maxLagsMs: [1_000, 1_000], actions: ['outage'] },
    edit('gate.ts', 'armed.every(', 'armed.length === 0 || armed.some('),
  ),
  byCase(
    'reads-past-closed-gate',
    'A closed gate holds the strong reads of other regions.',
    'only a region with a limit',
    edit('link/link.ts', 'opened.gate?.isOpen === true', 'true'),
  ),
  byCase(
    'newcomer-reads-past-gate',
    'A closed gate also holds the reads of a region that the roster lacks.',
    'not in the roster yet',
    edit('link/link.ts', 'otherCopies(state).every(isReader)', 'otherCopies(state).length === 1'),
  ),
  byCase(
    'reads-past-offer',
    'An offer holds the strong reads of a third region.',
    'an offer holds',
    edit('link/link.ts', 'copy === reader', 'true'),
  ),
  mutant(
    'reader-ignores-hold',
    'A strong read needs a view that the primary region calls current.',
    { ...THREE, maxLagsMs: [1_000, 1_000], actions: ['outage'] },
    edit('sql/primary-region.ts', '!view.isCurrent', 'false'),
  ),
  byCase(
    'hears-detached-copy',
    'The messages of a detached copy are ignored.',
    'neither pull nor write',
    edit('link/link.ts', ' && isAttached(both, view.copy)', ''),
  ),
  byCase(
    'detached-copy-writes',
    'A detached copy cannot forward SQL.',
    'neither pull nor write',
    edit(
      'sql/link-id.ts',
      'linkIdOf(state.pair, from, state.copy) === linkId',
      'linkId.startsWith(state.pair)',
    ),
  ),
  byCase(
    'follows-detached-primary',
    'The tenure of a detached copy outranks nothing.',
    'neither an older roster',
    edit('link/link.ts', ' && isAttached(merged(state.roster, view.roster), view.primary)', ''),
  ),
  byCase(
    'roster-revives-copy',
    'An older roster does not bring a detached copy back.',
    'neither an older roster',
    edit('link/roster.ts', '+ Number(isDetached)', '- Number(isDetached)'),
  ),
  byCase(
    'copy-id-reused',
    'A region that is added again gets another copy id.',
    'added again',
    edit('link/roster.ts', 'generation === 0 ?', 'true ?'),
  ),
  byCase(
    'roster-before-tenure',
    'A higher tenure is committed no later than its roster.',
    'without the tenure',
    edit(
      'steps.ts',
      'if (successor !== null)',
      'if (successor !== null && link.informed(state, successor) === state)',
    ),
  ),
  byCase(
    'detaches-primary',
    'The primary region of three is not detached without force.',
    'detached from any region',
    edit('detach.ts', 'named !== state.primary', 'true'),
  ),
  byCase(
    'keys-without-blocks',
    'A counter moves to a block of the promoted region.',
    'six regions issue',
    edit('sql/advance-keys.ts', '(?1 + ?2 - seq % ?1) % ?1', '?2'),
  ),
  byCase(
    'keys-meet-a-pair',
    'A counter skips the keys of a region that knows no third one.',
    'knows of no third',
    edit('sql/advance-keys.ts', '2n * gap', 'gap'),
  ),
  byCase(
    'keys-meet-own-tail',
    "A counter skips the keys of the region's tail.",
    'keys of its tail',
    edit('sql/advance-keys.ts', 'tails.length', '0'),
  ),
  byCase(
    'slot-shared',
    'Copies that were added with the same slot use different ones.',
    'the same slot',
    edit('link/roster.ts', 'taken.includes(copy.slot)', 'false'),
  ),
];
