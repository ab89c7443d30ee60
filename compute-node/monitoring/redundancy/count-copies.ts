/** Counts the copies in a survey of the cluster, and describes the moves that the planner suggests. It is pure. */
import type { NodeId, VolumeId } from '../../../src/log/lsn.ts';
import { COPIES } from '../../../src/quorum/quorum.ts';
import type {
  CopyMove,
  DegradedGroup,
  RepairObstacle,
  VolumeRedundancy,
} from '../../../src/quorum/redundancy.ts';
import type { ClusterSurvey } from '../../operations/cluster-survey.ts';
import type { Move, NodeFacts, Obstacle, MovePlan, SegmentMove } from '../../operations/move-facts.ts';
import { planMoves } from '../../operations/move-plan.ts';

const MAX_WORST_GROUPS = 5;
const MAX_LISTED_MOVES = 10;

export type CopyCount = Omit<VolumeRedundancy, 'ageMs' | 'timeLeftMs'>;
export type CountedSurvey = Pick<ClusterSurvey, 'nodes' | 'metadata' | 'volumes' | 'hydrating'>;

export interface CountOptions {
  /** The nodes that respond, and know what they should hold. */
  readonly voting: ReadonlySet<NodeId>;
  /** The nodes that are not lost yet, but whose copies may have to be replaced. */
  readonly silent: ReadonlySet<NodeId>;
  readonly mayBalance: boolean;
}

export function countCopies(survey: CountedSurvey, { voting, silent, mayBalance }: CountOptions): CopyCount {
  const groups: DegradedGroup[] = [];
  let [degradedRegisters, fewestCopies] = [0, COPIES as number];
  for (const { label, volume, groups: own, registers } of survey.volumes) {
    const registerCopies = registers.filter((node) => voting.has(node)).length;
    if (registerCopies < COPIES) degradedRegisters += 1;
    fewestCopies = Math.min(fewestCopies, registerCopies);
    for (const { pg, members } of own) {
      const missing = members.filter(
        (node) => !voting.has(node) || survey.hydrating.has(`${node}/${volume}/${pg}`),
      );
      if (missing.length > 0)
        groups.push({ volume: label, pg, copies: members.length - missing.length, missing });
    }
  }
  groups.sort((a, b) => a.copies - b.copies);

  const plan = planMoves(survey, { kind: 'heal', mayBalance });
  const moves = movesOf(plan, survey);
  const moveCounts = { repair: 0, drain: 0, balance: 0 };
  for (const { reason } of moves) moveCounts[reason] += 1;
  const waiting = waitingDrainMoves(survey, moves);
  moveCounts.drain += waiting.length;
  // An operator can add a spare node before the repair starts.
  const nodes = survey.nodes.map((node) => (silent.has(node.nodeId) ? { ...node, isLost: true } : node));
  const { obstacles } =
    silent.size === 0 ? plan : planMoves({ ...survey, nodes }, { kind: 'heal', mayBalance: false });
  return {
    degradedGroups: groups.length,
    worstGroups: groups.slice(0, MAX_WORST_GROUPS),
    degradedRegisters,
    fewestCopies: Math.min(fewestCopies, groups[0]?.copies ?? COPIES),
    moveCounts,
    moves: moves
      .toSorted((a, b) => Number(a.phase === 'waiting') - Number(b.phase === 'waiting'))
      .slice(0, MAX_LISTED_MOVES),
    bytesLeft: Math.round(
      [...moves, ...waiting].reduce((sum, { bytes, copiedShare }) => sum + bytes * (1 - copiedShare), 0),
    ),
    obstacles: withNewNodes(obstacles, survey.nodes),
  };
}

/**
 * Returns the moves that running drains have not begun, which no healer plans. They are only counted, because their
 * command may have named another taker.
 */
function waitingDrainMoves(survey: CountedSurvey, begun: readonly CopyMove[]): readonly CopyMove[] {
  const draining = new Set(begun.flatMap(({ reason, from }) => (reason === 'drain' ? (from as NodeId) : [])));
  return [...draining]
    .flatMap((node) => movesOf(planMoves(survey, { kind: 'empty', node, taker: undefined }), survey))
    .filter(({ phase }) => phase === 'waiting');
}

function movesOf({ metadata, waves }: MovePlan, survey: CountedSurvey): readonly CopyMove[] {
  const small = (kind: CopyMove['kind'], volume: string | null, move: Move | null): CopyMove[] => {
    if (move === null) return [];
    const { from, to, reason } = move;
    return [{ kind, volume, pg: null, from, to, reason, phase: 'waiting', bytes: 0, copiedShare: 0 }];
  };
  return [
    ...small('metadata', null, metadata),
    ...waves.flat().flatMap(({ label, volume, segments, registers }) => [
      ...segments.map((move): CopyMove => {
        const { pg, from, to, reason } = move;
        return { kind: 'segment', volume: label, pg, from, to, reason, ...progressOf(move, volume, survey) };
      }),
      ...small('registers', label, registers),
    ]),
  ];
}

function progressOf(
  { action, to, pg, bytes }: SegmentMove,
  volume: VolumeId,
  { hydrating }: CountedSurvey,
): Pick<CopyMove, 'phase' | 'bytes' | 'copiedShare'> {
  if (action === 'begin') return { phase: 'waiting', bytes, copiedShare: 0 };
  if (action === 'revert') return { phase: 'reverting', bytes: 0, copiedShare: 0 };
  const copy = hydrating.get(`${to}/${volume}/${pg}`);
  if (copy === undefined) return { phase: 'finishing', bytes, copiedShare: 1 };
  return {
    phase: 'copying',
    bytes,
    copiedShare: Math.min(1, copy.hydratedPages / Math.max(1, copy.hydrationPages)),
  };
}

/** Two failed nodes of a zone may share a group, so each gets a new node of its own. */
function withNewNodes(
  obstacles: readonly Obstacle[],
  nodes: readonly NodeFacts[],
): readonly RepairObstacle[] {
  const taken = new Set<string>(nodes.map(({ nodeId }) => nodeId));
  const successors = new Map<NodeId, string>();
  return obstacles.map(({ node, ...obstacle }) => {
    if (obstacle.cause === 'no-quorum') return { nodeId: node, ...obstacle, newNodeId: null };
    const newNodeId = successors.getOrInsertComputed(node, () => unusedId(obstacle.az, taken));
    taken.add(newNodeId);
    return { nodeId: node, ...obstacle, newNodeId };
  });
}

function unusedId(az: string, taken: ReadonlySet<string>): string {
  for (let at = 0; ; at += 1) {
    const id = `${az}-${'cdefghijklmnopqrstuvwxyz'[at] ?? at}`;
    if (!taken.has(id)) return id;
  }
}
