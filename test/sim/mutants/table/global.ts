/** Mutants of global databases: replication, forwarding, switchover, promotion, rejoining and the lag limit. */
import type { RegionScenario } from '../../regions/run-seed.ts';
import type { Edit, Mutant } from '../mutant.ts';

type Bias = Partial<RegionScenario>;

const USUAL: Bias = {
  regions: 2,
  isAddedLate: false,
  writes: 0.5,
  namesake: 'none',
  isAddHit: false,
  windowMs: 600_000,
  distanceMs: 25,
  pauseMs: 60,
};
export const CALM: Bias = { ...USUAL, aim: 0, maxLagsMs: [] };
const SWITCHOVERS: Bias = { ...CALM, actions: ['switchover'] };
const HIT_SWITCHOVERS: Bias = { ...SWITCHOVERS, aim: 0.4, faults: ['one-way', 'partition'] };
const TAKEOVERS: Bias = { ...CALM, actions: ['takeover', 'failover', 'backtrack'] };
const OUTAGES: Bias = { ...CALM, actions: ['outage'] };
const LIMITED_OUTAGES: Bias = { ...OUTAGES, maxLagsMs: [1_000] };

export function edit(file: string, find: string, replace: string): Edit {
  return { file: `compute-node/features/global/${file}`, find, replace };
}

export function mutant(name: string, rule: string, hint: Bias, ...edits: Edit[]): Mutant {
  return { name: `global-${name}`, rule, arena: 'regions', hint, edits };
}

export const GLOBAL_MUTANTS: readonly Mutant[] = [
  mutant(
    'copy-without-mode',
    'The first copy has its mode before its name, so no client can write to it.',
    SWITCHOVERS,
    edit('first-copy.ts', 'mode: modes.withId(modeWith(name, base, first)),', ''),
  ),
  mutant(
    'opening-without-anchor',
    'An anchor is committed whenever the primary region opens a run.',
    TAKEOVERS,
    edit(
      'log/applier.ts',
      'if (backtrack === null) await this.#skipTo(received);',
      'if (backtrack === null) link.notify();',
    ),
  ),
  mutant(
    'resumes-without-anchor',
    'An anchor is committed whenever the secondary region opens a run.',
    TAKEOVERS,
    edit(
      'log/applier.ts',
      'await this.#skipTo(end);',
      'if (this.#link.state.anchors.at(-1)?.length === 0) await this.#skipTo(end); this.#link.isAnchored = true;',
    ),
  ),
  mutant(
    'position-beyond-the-closed-run',
    'After a takeover, the position comes from the end of the run that it closed.',
    TAKEOVERS,
    edit('link/anchors.ts', '(run && lastStateOf(run)) ?? vdl', 'vdl'),
  ),
  mutant(
    'applies-part-of-a-commit',
    'The secondary region submits only whole commits.',
    TAKEOVERS,
    edit('log/applier.ts', 'if (record.isCpl) ', ''),
  ),
  mutant(
    'confirms-before-durable',
    'The position of the secondary region covers only its durable commits.',
    TAKEOVERS,
    edit(
      'link/link.ts',
      'lastPosition(this)',
      'lastPosition({ state: this.state, log: { past: this.log.past, vdl: this.log.headLsn } })',
    ),
  ),
  mutant(
    'backtrack-not-repeated',
    'A backtrack of the primary region is repeated in the secondary region.',
    TAKEOVERS,
    edit(
      'log/applier.ts',
      'else await this.#backtrack(received, backtrack);',
      'else await this.#skipTo(received);',
    ),
  ),
  mutant(
    'forwarded-result-early',
    'A forwarded result is released only once the local copy has what the batch wrote.',
    SWITCHOVERS,
    edit('sql/forwarding-engine.ts', 'primary.whenApplied({ ...tenure, lsn }, signal)', 'Promise.resolve()'),
  ),
  mutant(
    'forwarded-commit-refused',
    'A forwarded batch that may have committed ends with OUTCOME_UNKNOWN.',
    TAKEOVERS,
    edit(
      'sql/forwarding-engine.ts',
      'mayCommit(batch, wasAutocommit) ? outcomeUnknown(error) : error',
      'error',
    ),
  ),
  mutant(
    'strong-read-stays-local',
    "A strong read in the secondary region waits for the primary region's position.",
    SWITCHOVERS,
    edit(
      'sql/forwarding-engine.ts',
      "if (consistency === 'strong') await primary.catchUp(signal, maxStalenessMs);",
      '',
    ),
  ),
  mutant(
    'switchover-before-last-commit',
    "A switchover is accepted only once the frozen region's last commit is durable here.",
    HIT_SWITCHOVERS,
    edit(
      'steps.ts',
      'await link.until(() => link.hasApplied(offer) || link.state.stale !== null, catchUpMs);',
      '',
    ),
    edit('steps.ts', 'if (!link.hasApplied(offer)) return link.update(() => ({ lastOffer }));', ''),
  ),
  mutant(
    'thaws-without-refusal',
    'A frozen region becomes writable again only after the other has durably refused its offer.',
    SWITCHOVERS,
    edit('steps.ts', ' && view.lastOffer >= lastOffer', ''),
  ),
  mutant(
    'promotion-keeps-number',
    'A promotion takes a number above every one that the region has seen.',
    OUTAGES,
    edit('steps.ts', 'promotionNumber(link)', 'state.number'),
  ),
  mutant(
    'outranked-region-stays',
    'A region that hears of a higher promotion number freezes.',
    OUTAGES,
    edit('steps.ts', 'if (successor !== null)', "if (state.phase === 'offering' && successor !== null)"),
  ),
  mutant(
    'offer-skips-the-fork',
    'A demoted region compares the fork with its own end, even if it offered that number.',
    { ...CALM, actions: ['cut-switchover'] },
    edit('rejoin.ts', "state.phase === 'offering' && hasNoTail", "state.phase === 'offering'"),
  ),
  mutant(
    'rejoins-without-tail',
    'Commits after the fork are pinned by a snapshot before the volume is backtracked.',
    OUTAGES,
    edit('rejoin.ts', 'await keepTail(link, own)', 'true'),
  ),
  mutant(
    'writes-before-key-gap',
    'The gate is closed until a promotion has advanced the AUTOINCREMENT counters.',
    OUTAGES,
    edit('gate.ts', ' || keyGap > 0', ''),
  ),
  mutant(
    'limit-without-question',
    'With a limit, the gate is open only while a request sent within the limit has had a response.',
    { ...LIMITED_OUTAGES, writes: 0.015 },
    edit('gate.ts', 'sinceSentMs < maxLagMs && ', ''),
  ),
  mutant(
    'promotion-does-not-wait',
    'With a limit, a promotion waits until the other region must have stopped.',
    LIMITED_OUTAGES,
    edit(
      'steps.ts',
      'while (link.nowMs < safeAtMs && !link.hasEnded) await link.pause(safeAtMs - link.nowMs);',
      '',
    ),
  ),
  mutant(
    'follows-while-promoting',
    'A promotion freezes the copy, which then no longer confirms anything to the old primary region.',
    { ...LIMITED_OUTAGES, actions: ['promote'] },
    edit('link/mode.ts', "promoting: 'frozen',", "promoting: 'secondary',"),
    edit('supervisor.ts', "phase === 'secondary' ? new", "['secondary', 'promoting'].includes(phase) ? new"),
  ),
  mutant(
    'armed-without-the-primary',
    'The secondary region relies on the limit only after the primary region has armed it.',
    { ...LIMITED_OUTAGES, aim: 0.5, faults: ['partition'], actions: ['promote', 'switchover'] },
    edit(
      'steps.ts',
      'view.armed.includes(copy)',
      'copy === state.copy && maxLagOf(state.roster, copy) !== null',
    ),
  ),
];
