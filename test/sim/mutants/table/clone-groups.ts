/** Mutants of the pins that clones share. */
import type { CloneCaseTitle } from '../../clones/cases.ts';
import { inCase, type Mutant } from '../mutant.ts';

const CLONE_CASES = 'test/sim/clones/cases.ts';
const GROUPS = 'compute-node/cluster/io/clones/clone-groups.ts';
const BATCHES = 'compute-node/cluster/io/clones/batched-changes.ts';
const CLONE = 'compute-node/timelines/clone.ts';
const PINS = 'compute-node/timelines/pins/clone-pins.ts';
const RELEASE = 'compute-node/timelines/pins/release.ts';
const SAME_STATE = 'compute-node/timelines/pins/same-state.ts';

function mutant(
  name: string,
  rule: string,
  title: CloneCaseTitle,
  [file, find, replace]: readonly [string, string, string],
): Mutant {
  return { name, rule, ...inCase(CLONE_CASES, title), edits: [{ file, find, replace }] };
}

export const CLONE_GROUP_MUTANTS: readonly Mutant[] = [
  mutant(
    'closed-group-joined',
    'A clone group that has lost its last member never gets another.',
    'the last member stalls in leaving while a clone joins',
    [GROUPS, 'clones.length === 0 || ', ''],
  ),
  mutant(
    'refused-join-ignored',
    'A clone that finds its group closed gets its own pin.',
    'a clone pins by itself if its group has just closed',
    [PINS, 'members.includes(child.volume) && ', ''],
  ),
  mutant(
    'group-joined-without-its-pin',
    'A clone checks after its join that the group has its pin.',
    'a clone does not trust members whose pin is gone',
    [PINS, ' && (await this.#hasPin(from.named, shared))', ''],
  ),
  mutant(
    'group-joined-before-the-record',
    'A clone writes its own registers before it joins a group.',
    'a clone joins only after it has written its registers',
    [GROUPS, 'group, add, after)', 'group, add)'],
  ),
  mutant(
    'group-unpinned-with-members',
    'A group keeps its pin while it has members.',
    'dropped ancestors stay for a clone of a clone',
    [RELEASE, 'if (others.length > 0) return true;', ''],
  ),
  mutant(
    'unwritten-group-left-open',
    'The cleanup of a clone closes a group that its creator has not written yet.',
    'a group that was closed before its creation stays closed',
    [GROUPS, 'return next === null', 'return next === null || value === null'],
  ),
  mutant(
    'clone-released-by-a-listing',
    'Only a quorum read of its record shows that a clone is abandoned.',
    'a listing that lacks a clone does not release it',
    [RELEASE, '?? (await firstWithRecord(directory, clones))', '?? null'],
  ),
  mutant(
    'dropped-clone-forgets-its-group',
    'A dropped clone’s retention value still names its group.',
    'the last two members leave at once',
    ['compute-node/timelines/pins/pins.ts', 'pins, ...group }', 'pins }'],
  ),
  mutant(
    'pin-shared-across-a-backtrack',
    'A clone shares only a pin that shows the same data.',
    'clones share a pin across openings, but not across a write or a backtrack',
    [SAME_STATE, 'stateAt(pinned) === state', 'true'],
  ),
  mutant(
    'member-branches-beside-its-pin',
    'A member’s branch point is the point of its group’s pin.',
    'clones share a pin across openings, but not across a write or a backtrack',
    [PINS, '? from.point : shared.point', '? from.point : from.point'],
  ),
  mutant(
    'managed-clone-branches-earlier',
    'The clone of a deployment or a keeper branches at the LSN that was resolved.',
    'a managed clone branches at the very LSN',
    [CLONE, ' || options.volume !== undefined', ''],
  ),
  mutant(
    'refused-pin-succeeds-with-its-batch',
    'A pin that is refused fails its clone, although the rest of its batch is committed.',
    'one of several concurrent clones is too late for its point',
    [BATCHES, 'errors.set(queued, error);', ''],
  ),
];
