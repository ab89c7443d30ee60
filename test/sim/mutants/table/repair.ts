/** Mutants of the healer, and of the planner that repairs, drains and balancing share. */
import { inCase, type Mutant } from '../mutant.ts';

const CASES = 'test/sim/repair/move-cases.ts';
const ANNOUNCEMENTS = 'test/sim/repair/announcement-cases.ts';
const LEARNERS = 'test/sim/repair/learner-cases.ts';
const NODES = 'compute-node/operations/nodes.ts';
const MOVER = 'compute-node/operations/segment-mover.ts';
const RESOLVER = 'compute-node/timelines/point-in-time-resolver.ts';
const WATCH = 'compute-node/operations/silence-watch.ts';
const PLAN = 'compute-node/operations/move-plan.ts';
const ROOM = 'compute-node/operations/move-room.ts';
const BALANCE = 'compute-node/operations/move-balance.ts';
const HEALER = 'compute-node/operations/healer.ts';
const DROPPED = 'compute-node/operations/dropped-members.ts';

function inTest(name: string, title: string): Pick<Mutant, 'arena' | 'hint'> {
  return { arena: 'tests', hint: { file: `test/unit/compute-node/operations/${name}.test.ts`, title } };
}

export const REPAIR_MUTANTS: readonly Mutant[] = [
  {
    name: 'one-view-declares-loss',
    rule: 'A node is lost only if most storage nodes cannot reach it either.',
    arena: 'repair',
    hint: { episodes: ['partition'] },
    edits: [{ file: WATCH, find: ' && isMajority(node, isLong)', replace: '' }],
  },
  {
    name: 'half-declare-loss',
    rule: 'Half of the other storage nodes are no majority.',
    ...inTest('silence-watch', 'only half'),
    edits: [
      {
        file: WATCH,
        find: '2 * agreeing.length > others.length',
        replace: '2 * agreeing.length >= others.length',
      },
    ],
  },
  {
    name: 'short-silence-declares-loss',
    rule: 'The other storage nodes must have missed the node for the whole period.',
    ...inTest('silence-watch', 'reached it lately'),
    edits: [{ file: WATCH, find: ' && silentMs >= this.#repairAfterMs', replace: '' }],
  },
  {
    name: 'zone-outage-starts-repair',
    rule: 'No time counts while a whole zone is silent.',
    arena: 'repair',
    hint: { episodes: ['zone outage'] },
    edits: [{ file: WATCH, find: ' && liveZones.has(az)', replace: '' }],
  },
  {
    name: 'one-view-declares-return',
    rule: 'A lost node has returned only once most storage nodes reach it.',
    ...inTest('silence-watch', 'only the compute node reaches'),
    edits: [{ file: WATCH, find: 'isMajority(node, (silentMs) => silentMs === 0)', replace: 'true' }],
  },
  {
    name: 'repair-outlasts-return',
    rule: 'An unfinished repair is reverted when the lost node returns.',
    ...inCase(CASES, 'when the lost node returns'),
    edits: [{ file: PLAN, find: 'if (isNeedless || ', replace: 'if (' }],
  },
  {
    name: 'repair-awaits-lost-newcomer',
    rule: 'A change whose newcomer is lost is reverted.',
    ...inCase(CASES, 'newcomer is lost'),
    edits: [{ file: PLAN, find: 'node.isLost || isFull(node)', replace: 'isFull(node)' }],
  },
  {
    name: 'repair-awaits-full-newcomer',
    rule: 'A change whose newcomer has a full disk is reverted.',
    ...inCase(LEARNERS, 'disk fills'),
    edits: [{ file: PLAN, find: 'node.isLost || isFull(node)', replace: 'node.isLost' }],
  },
  {
    name: 'drain-awaits-own-copy',
    rule: 'A drain gives up the unfinished copies on a draining node.',
    ...inTest('move-plan', 'a newcomer that it drains'),
    edits: [{ file: PLAN, find: 'if (node.isDraining) return true;', replace: '' }],
  },
  {
    name: 'replacement-refills-draining-node',
    rule: 'A replacement stops using its new node once that is being drained.',
    ...inTest('move-plan', 'the named one is draining'),
    edits: [{ file: PLAN, find: ' || named.isDraining', replace: '' }],
  },
  {
    name: 'drain-awaits-dead-newcomer',
    rule: 'A drain plans again when its newcomer has been silent for long.',
    ...inCase(LEARNERS, 'if its newcomer dies'),
    edits: [{ file: 'compute-node/operations/newcomer-watch.ts', find: 'isSilent || ', replace: '' }],
  },
  {
    name: 'seat-precedes-segments',
    rule: 'A node that is up keeps its seat until its segments have moved.',
    ...inCase(LEARNERS, 'of a dead newcomer'),
    edits: [{ file: NODES, find: '(waves.length === 0 || !isUp)', replace: 'true' }],
  },
  {
    name: 'registers-follow-abandoned-move',
    rule: "A volume's registers move only after its segments have.",
    ...inTest('segment-mover', 'leaves the registers'),
    edits: [{ file: MOVER, find: ' || unfinished > 0', replace: '' }],
  },
  {
    name: 'slow-clone-keeps-slot',
    rule: 'A clone that may be waiting for an ancestor gives up its slot.',
    ...inTest('segment-mover', 'slow clone'),
    edits: [{ file: MOVER, find: 'if (ancestors.length > 0) state.holding.delete(moves);', replace: '' }],
  },
  {
    name: 'copy-awaits-deferred-round',
    rule: 'A segment whose pages a peer waits for has its round at once.',
    ...inCase(LEARNERS, 'busy parent'),
    edits: [
      {
        file: 'storage-node/core/pages/page-copies.ts',
        find: 'ctx.quiet.onPagesWanted(segment);',
        replace: ';',
      },
    ],
  },
  {
    name: 'drain-skips-pending-cleanup',
    rule: 'A drain moves the registers of a dropped volume whose cleanup has to wait.',
    ...inCase(LEARNERS, 'cleanup has to wait'),
    edits: [{ file: NODES, find: ' && (await clearOfDropped(this.#options, survey, node))', replace: '' }],
  },
  {
    name: 'name-follows-foreign-registers',
    rule: "A move of a volume's registers changes no name that has passed to another volume.",
    ...inCase(LEARNERS, 'got the name meanwhile'),
    edits: [
      {
        file: 'compute-node/operations/members-access.ts',
        find: '(place) => sources.directory.moveRegisters({ name, volume: log.volume }, place)',
        replace:
          'async (place) => sources.directory.moveRegisters((await sources.directory.lookup(name))!, place)',
      },
    ],
  },
  {
    name: 'neediest-groups-wait',
    rule: 'The groups with the fewest copies are repaired first.',
    ...inTest('move-plan', 'fewest copies first'),
    edits: [{ file: PLAN, find: '[volume, this.#fewestCopies(volume)]', replace: '[volume, COPIES]' }],
  },
  {
    name: 'parents-move-with-clones',
    rule: 'Clones move before their parents.',
    ...inTest('move-plan', 'clones before their parents'),
    edits: [{ file: PLAN, find: 'const height = heights.get(volume) ?? 0;', replace: 'const height = 0;' }],
  },
  {
    name: 'needy-parent-precedes-clone',
    rule: 'A clone counts as no better off than its ancestors.',
    ...inTest('move-plan', 'although that has fewer'),
    edits: [{ file: PLAN, find: '...(lines[at] ?? []).map(', replace: '...[volume].map(' }],
  },
  {
    name: 'copy-leaves-its-zone',
    rule: 'A copy moves only within its zone.',
    ...inTest('move-plan', 'within the zone'),
    edits: [{ file: ROOM, find: 'node.az === az && ', replace: '' }],
  },
  {
    name: 'move-fills-a-disk',
    rule: 'A node takes a segment only if its disk keeps room for new transactions.',
    ...inTest('move-plan', 'fills no disk'),
    edits: [
      {
        file: ROOM,
        find: 'if (disk === null) return true;\n    const addedBytes',
        replace: 'if (disk === null || bytes >= 0) return true;\n    const addedBytes',
      },
    ],
  },
  {
    name: 'planned-moves-take-no-room',
    rule: 'The room of a disk includes what earlier moves of the plan bring.',
    ...inTest('move-plan', 'its other moves take'),
    edits: [{ file: PLAN, find: '        if (piece !== null) this.#room.book(to, [piece]);\n', replace: '' }],
  },
  {
    name: 'seat-planned-beside-three',
    rule: "A seat's move is planned only while four of the other five are up.",
    ...inTest('move-plan', 'unless four others'),
    edits: [{ file: PLAN, find: 'metadata.filter((node) => node !== from)', replace: 'metadata' }],
  },
  {
    name: 'seat-goes-to-dead-taker',
    rule: 'A seat does not go to a named node that is down.',
    ...inTest('move-plan', 'named node that is down'),
    edits: [{ file: PLAN, find: "named.isUp || subject !== 'metadata'", replace: 'true' }],
  },
  {
    name: 'returned-node-is-balanced',
    rule: 'A node that was lost lately neither gives nor takes in balancing.',
    ...inTest('move-plan', 'a returned node'),
    edits: [{ file: BALANCE, find: ' && !hasReturned', replace: '' }],
  },
  {
    name: 'balancing-overshoots',
    rule: 'No balancing move turns a gap around.',
    ...inTest('move-plan', 'turn the gap around'),
    edits: [
      {
        file: BALANCE,
        find: '      room.fullness(taker, copiedBytes) - room.fullness(source, -bytes) <= END_GAP &&\n',
        replace: '',
      },
    ],
  },
  {
    name: 'degraded-group-is-balanced',
    rule: 'Only a group with six copies moves for balance.',
    ...inTest('move-plan', 'lacks a copy'),
    edits: [{ file: BALANCE, find: ' && room.copiesOf(members) === COPIES', replace: '' }],
  },
  {
    name: 'second-healer-balances-again',
    rule: "No healer balances before the disks show another's moves.",
    ...inCase(CASES, 'relieves full ones'),
    edits: [{ file: HEALER, find: 'isBalancing ? BALANCE_PAUSE_MS + TURN_MS : TURN_MS', replace: 'TURN_MS' }],
  },
  {
    name: 'dropped-parents-not-repaired',
    rule: 'A repair includes the dropped volumes that clones still read.',
    ...inCase(CASES, 'dropped parents'),
    edits: [
      {
        file: 'compute-node/operations/cluster-survey.ts',
        find: 'const all = [...named, ...dropped];',
        replace: 'const all = named;',
      },
    ],
  },
  {
    name: 'dropped-volumes-outlast-repair',
    rule: 'The healer cleans up the other dropped volumes before it marks a node as vacated.',
    ...inCase(CASES, 'dropped parents'),
    edits: [
      {
        file: HEALER,
        find: 'if (!wasVacated && !(await',
        replace: 'if (false && !(await',
      },
    ],
  },
  {
    name: 'dropped-parent-not-hydrated',
    rule: 'A member of a dropped parent leaves only after its replacement is hydrated.',
    ...inCase(CASES, 'until the newcomer is hydrated'),
    edits: [
      { file: DROPPED, find: 'members.includes(node) || reports.get(node)?.some(isReady)', replace: 'true' },
    ],
  },
  {
    name: 'one-volume-stops-all-repairs',
    rule: 'A volume without a quorum does not keep the others from being repaired.',
    ...inCase(CASES, 'without a quorum'),
    edits: [
      {
        file: 'compute-node/cluster/io/volume-listing.ts',
        find: 'error !== this.#volumeFailure || ',
        replace: 'true || ',
      },
    ],
  },
  {
    name: 'clone-awaits-closed-parent',
    rule: 'The ancestors of a clone whose move stalls are opened.',
    ...inCase(CASES, 'closed parent does not know'),
    edits: [
      {
        file: MOVER,
        find: 'const unvisited = [...ancestors];',
        replace: 'const unvisited: string[] = [];',
      },
    ],
  },
  {
    name: 'clone-awaits-dropped-parent',
    rule: 'A request for the pages up to a branch point tells the source that the point is durable.',
    ...inCase(CASES, 'dropped parent does not know'),
    edits: [
      {
        file: 'storage-node/core/pages/page-copies.ts',
        find: 'if (segment.held.has(lsn))',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'snapshot-not-announced',
    rule: 'A snapshot is created only after every PG knows that its point is durable.',
    ...inCase(ANNOUNCEMENTS, 'a snapshot can be cloned'),
    edits: [
      {
        file: 'compute-node/timelines/snapshots.ts',
        find: 'await this.#resolver.announce(resolved);',
        replace: '',
      },
    ],
  },
  {
    name: 'closed-parent-not-announced',
    rule: 'A parent without a primary is opened to announce a branch point.',
    ...inCase(ANNOUNCEMENTS, 'died after resolving'),
    edits: [
      {
        file: RESOLVER,
        find: 'if (primary !== null) return primaries',
        replace:
          'if (opened === null && primary === null) return named; if (primary !== null) return primaries',
      },
    ],
  },
  {
    name: 'remote-parent-not-announced',
    rule: 'A primary on another node announces a branch point too.',
    ...inCase(ANNOUNCEMENTS, 'at another compute node'),
    edits: [
      {
        file: RESOLVER,
        find: 'await opened.log.past.announce();',
        replace: '',
      },
    ],
  },
  {
    name: 'announcement-unconfirmed',
    rule: 'An announcement that reaches no write quorum fails.',
    ...inCase(ANNOUNCEMENTS, 'reaches no write quorum'),
    edits: [
      {
        file: 'compute-node/log/write/io/node-notices.ts',
        find: 'if (isWriteQuorum(hasVdl)) return;',
        replace: 'return;',
      },
    ],
  },
  {
    name: 'branch-point-is-every-tail',
    rule: 'A branch point is the tail only of the PG that has its record.',
    ...inCase(CASES, 'closed parent never learned'),
    edits: [
      {
        file: 'storage-node/core/pages/page-copies.ts',
        find: 'if (segment.held.has(lsn))',
        replace: 'if (true)',
      },
    ],
  },
  {
    name: 'vacated-mark-stays',
    rule: 'A node stops being vacated when something turns up on it.',
    ...inCase(CASES, 'stops being vacated'),
    edits: [{ file: HEALER, find: 'retired.length > 0 && ', replace: 'false && ' }],
  },
  {
    name: 'used-node-removed',
    rule: 'A node that keeps a copy is not removed.',
    ...inCase(CASES, 'is not removed'),
    edits: [
      {
        file: NODES,
        find: 'if (!isInUse(survey, node)) return survey;',
        replace: 'if (true) return survey;',
      },
    ],
  },
  {
    name: 'writer-keeps-first-place',
    rule: 'A writer looks for the retention register where it last moved it.',
    ...inCase(CASES, 'outlasts the nodes'),
    edits: [
      {
        file: 'compute-node/log/write/io/written-members.ts',
        find: '    floor.setPlace(place);\n',
        replace: '',
      },
    ],
  },
  {
    name: 'manifest-goes-its-own-way',
    rule: 'The manifest register follows the retention register to wherever that went.',
    ...inCase(CASES, "a writer's manifest"),
    edits: [
      {
        file: 'compute-node/log/write/io/register-mover.ts',
        find: "const to = await registers.moveVolume('retention', volume, from, wanted);",
        replace: "const to = wanted; await registers.moveVolume('retention', volume, from, wanted);",
      },
    ],
  },
  {
    name: 'dropped-manifest-goes-its-own-way',
    rule: "A dropped parent's manifest register follows its retention register too.",
    ...inCase(CASES, "a dropped parent's manifest"),
    edits: [
      {
        file: DROPPED,
        find: "moveVolume('manifest', volume, from, to)",
        replace: "moveVolume('manifest', volume, from, wanted)",
      },
    ],
  },
  {
    name: 'dropped-record-stays-behind',
    rule: "A survey finds where a dropped parent's registers are, although its record is outdated.",
    ...inCase(CASES, 'interrupted move'),
    edits: [{ file: DROPPED, find: 'registers: place };', replace: 'registers: placeOf(this.#record) };' }],
  },
];
