/** Mutants of a deployment's switch and rollback: the freeze, names, recovery, and commands that interfere. */
import type { DeploymentScenario } from '../../deployments/run-seed.ts';
import type { Edit, Mutant } from '../mutant.ts';

type Bias = Partial<DeploymentScenario>;

const SWITCH = 'compute-node/features/deploy/switch.ts';
const SUPERVISOR = 'compute-node/features/deploy/supervisor.ts';
const NAMES = 'compute-node/cluster/io/name-moves.ts';
const HISTORY = 'compute-node/timelines/name-history.ts';
const REWIND = 'compute-node/timelines/rewind.ts';

const CALM: Bias = { actions: [], finishes: 0, pauseMs: 60, aim: 0, stalls: 0, aimAtStalls: 0 };
const BUSY: Bias = { ...CALM, pauseMs: 15 };
const FAILOVERS: Bias = { ...CALM, actions: ['failover'] };
const CRASHES: Bias = { ...CALM, aim: 0.15, faults: ['kill'] };
const CLEANUPS: Bias = { ...CALM, actions: ['cleanup'], finishes: 0.3 };
const WINDOWS: Bias = { ...CALM, actions: ['window'] };
const DROP_RACES: Bias = { ...CALM, actions: ['drop'], stalls: 0.4, stalled: 'change name/raced' };
const SLOW_BACKTRACKS: Bias = {
  ...CALM,
  actions: ['backtrack'],
  stalls: 0.5,
  stalled: 'change retention/(?!settings).* while following',
  stallsMs: [1_500],
};

function edit(file: string, find: string, replace: string): Edit {
  return { file, find, replace };
}

function mutant(name: string, rule: string, hint: Bias, ...edits: Edit[]): Mutant {
  return { name, rule, arena: 'deployments', hint, edits };
}

export const DEPLOYMENT_SWITCH_MUTANTS: readonly Mutant[] = [
  mutant(
    'switch-without-a-freeze',
    'The live volume accepts no write from the start of a switch.',
    BUSY,
    edit(SWITCH, "withMember(modeOf(live), 'frozen',", "withMember(modeOf(live), 'writable',"),
  ),
  mutant(
    'switch-before-the-last-commit',
    "A switch is decided only after the frozen volume's last commit is applied.",
    BUSY,
    edit(SWITCH, 'await loop.catchUp(signal);', ''),
  ),
  mutant(
    'standby-accepts-writes',
    'Clients cannot write to a volume that follows.',
    CALM,
    edit('compute-node/volumes/restricted-engine.ts', '{ ...options, readonly: true }', 'options'),
  ),
  mutant(
    'successor-opens-below-the-old-side',
    "The successor's run opens above every LSN that the name has shown.",
    FAILOVERS,
    edit(SWITCH, 'openAboveLsn: frozen.log.vdl,', ''),
  ),
  mutant(
    'mode-changed-without-a-comparison',
    'A mode changes by compare-and-set, so a deposed primary cannot undo a step of its successor.',
    { ...FAILOVERS, aim: 0.2, faults: ['takeover'], stalls: 0.15, stalled: 'change retention/settings' },
    edit(
      'compute-node/cluster/io/volume-settings.ts',
      'modeIdOf(current.mode) !== modeIdOf(expected)',
      'false',
    ),
  ),
  {
    name: 'undone-freeze-counts',
    rule: 'A change of mode succeeds only if the takeover after it finds that mode.',
    arena: 'tests',
    hint: { file: 'test/unit/compute-node/volumes/modes.test.ts', title: 'a rival has made it writable' },
    edits: [edit('compute-node/volumes/modes.ts', 'modeOf(reopened).id !== id', 'false')],
  },
  mutant(
    'undecided-switch-is-completed',
    'The next primary gives up a switch that was not decided.',
    { ...CRASHES, pauseMs: 15 },
    edit(SUPERVISOR, 'import { demotePredecessor,', 'import { updateLive, demotePredecessor,'),
    edit(
      SUPERVISOR,
      'await giveUp(context, live);',
      "await updateLive(context, live, { phase: 'decided' });",
    ),
  ),
  mutant(
    'decided-switch-is-given-up',
    'The next primary completes a switch that was decided.',
    CRASHES,
    edit(
      SUPERVISOR,
      "member.phase === 'switching'",
      "member.phase === 'switching' || member.phase === 'decided'",
    ),
  ),
  mutant(
    'old-side-stays-frozen',
    'The new live volume makes its predecessor follow, and gives it its name.',
    CALM,
    edit(SUPERVISOR, 'if (member.hasSwitched) await demotePredecessor(this.#context, live);', ''),
  ),
  mutant(
    'cleanup-takes-a-nameless-side',
    'The cleanup of dropped volumes leaves a side of a deployment alone, also while it has no name.',
    CLEANUPS,
    edit(HISTORY, 'if (member !== null && !isCreating) return true;', ''),
  ),
  mutant(
    'cleanup-trusts-an-earlier-name',
    'A cleanup that knows a volume by an earlier name does not destroy it.',
    CLEANUPS,
    edit(HISTORY, 'if ((await directory.lookup(naming.name))?.volume === volume) return true;', ''),
  ),
  mutant(
    'name-moves-without-a-switch-number',
    'A write to a name never replaces that of a later switch, so a stalled process cannot repeat a switch.',
    {
      ...CALM,
      stalls: 0.5,
      stalled: 'change name/main while following',
      stallsMs: [5_000],
      aimAtStalls: 1,
      faults: ['takeover'],
    },
    edit(NAMES, 'isExpected && !isLater(current, generation)', 'isExpected'),
  ),
  mutant(
    'side-served-under-another-name',
    "The mode holds the volume's name, and a primary refuses to serve the volume under another.",
    { ...FAILOVERS, stalls: 0.5, stalled: 'read name/main-.* while following', stallsMs: [1_500] },
    edit(SUPERVISOR, '(namingOf(opened.mode)?.name ?? opened.name) !== opened.name', 'false'),
  ),
  mutant(
    'backtrack-rewinds-the-old-side',
    'A backtrack that began before a switch rewinds neither side after it. The mutant removes all three checks.',
    SLOW_BACKTRACKS,
    edit(REWIND, "requireWritable(named.name, mode, 'be backtracked');", ''),
    edit(REWIND, 'if (log.volume !== named.volume)', 'if (false)'),
    edit(REWIND, 'rewindTo: { ...rewindTo, ifHeadIs },', 'rewindTo,'),
  ),
  mutant(
    'setting-not-repeated-on-the-successor',
    'A change of a setting that finds its volume frozen is repeated on the successor.',
    WINDOWS,
    edit(
      'compute-node/timelines/despite-switch.ts',
      '!isLosingName(await readMode?.(named.volume), name)',
      'true',
    ),
  ),
  mutant(
    'setting-not-carried',
    'A switch carries a changed setting to the successor.',
    WINDOWS,
    edit('compute-node/features/deploy/settings.ts', 'windowMs !== own.windowMs', 'false'),
  ),
  mutant(
    'drop-ignores-a-claim',
    'A drop takes a name only if nothing has claimed it since the drop read it. The mutant removes both comparisons.',
    DROP_RACES,
    edit(NAMES, 'move?.generation === named.move?.generation', 'true'),
    edit(NAMES, '!isLater(value, named.move?.generation ?? -1)', 'true'),
  ),
  mutant(
    'create-without-a-claim',
    'A deployment claims the name, so that a drop which has already checked the mode fails.',
    DROP_RACES,
    edit(
      'compute-node/features/deploy/create.ts',
      '!(await directory.names.claim(name, log.volume, generation))',
      'false',
    ),
  ),
];
