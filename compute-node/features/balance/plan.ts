/**
 * Decides which primaries a compute node gives to which others. Every node decides for itself, from the loads that
 * the others report. A load is the time that SQL threads work per second, so 1 is one busy thread.
 *
 * Invariants
 * 1. A move narrows the gap between its two nodes, and reverses at most a third of it. The loads must therefore change
 *    considerably before the reverse move is planned.
 *    A volume that was moved within the last hour needs twice as large a gap.
 * 2. A node starts to give volumes away only after a lasting overload, and then continues until it is near the mean.
 *    Noise around the first threshold therefore starts nothing.
 */

/** A node below this load keeps its volumes, however idle the others are. */
export const MIN_LOAD = 0.1;
/** A node is overloaded above this multiple of the mean, */
const OVERLOADED = 1.2;
/** or while it is not even and another node is below this one. */
const UNDERUSED = 0.6;
const EVEN = 1.05;
/** An overload must last for this many rounds. Above `SEVERE` times the mean, each round counts several times. */
const LASTING_ROUNDS = 30;
const SEVERE = 1.5;
const SEVERE_ROUND = 10;
/** Each move costs the next primary a takeover and a cold cache. */
const MAX_MOVES = 8;
/** Moving a volume with less load is not worth the pause, unless the node's load consists of such volumes. */
const MIN_VOLUME_LOAD = 0.001;

export interface NodeLoad {
  readonly id: string;
  readonly label: string | null;
  readonly load: number;
  /** False if the node has balancing off or is stopping. */
  readonly isBalancing: boolean;
  /** False if the node cannot open another volume without closing one. */
  readonly hasRoom: boolean;
}

interface VolumeLoad {
  readonly name: string;
  /** The load that would move with the primary. */
  readonly load: number;
}

interface MovableVolume extends VolumeLoad {
  /** True if balancing has moved it recently. */
  readonly wasMoved: boolean;
}

export interface BalanceView {
  readonly self: NodeLoad;
  readonly others: readonly NodeLoad[];
  /** The volumes that may move. */
  readonly volumes: readonly MovableVolume[];
  /** `BalancePlan.overloadedRounds` of the previous round, or 0. */
  readonly overloadedRounds: number;
}

/** A move as its next primary is asked to accept it. */
export interface MoveRequest extends VolumeLoad {
  readonly label: string | null;
  /** The giving node's load before the move. */
  readonly fromLoad: number;
  readonly meanLoad: number;
}

export interface PlannedMove extends MoveRequest {
  readonly to: string;
  readonly toLoad: number;
}

export interface BalancePlan {
  readonly moves: readonly PlannedMove[];
  readonly overloadedRounds: number;
}

const NO_PLAN: BalancePlan = { moves: [], overloadedRounds: 0 };

export function planMoves({ self, others, volumes, overloadedRounds }: BalanceView): BalancePlan {
  const peers = others.filter(({ label, isBalancing }) => isBalancing && label === self.label);
  const meanLoad = peers.reduce((sum, { load }) => sum + load, self.load) / (peers.length + 1);
  const receivers = peers.filter(({ hasRoom }) => hasRoom);
  if (!self.isBalancing || self.load < MIN_LOAD || self.load <= meanLoad * EVEN) return NO_PLAN;
  const isOverloaded =
    self.load > meanLoad * OVERLOADED || receivers.some(({ load }) => load < meanLoad * UNDERUSED);
  if (!isOverloaded && overloadedRounds < LASTING_ROUNDS) return NO_PLAN;
  const rounds = overloadedRounds + (self.load > meanLoad * SEVERE ? SEVERE_ROUND : 1);
  if (rounds < LASTING_ROUNDS) return { moves: [], overloadedRounds: rounds };
  const moves = shed(self, receivers, volumes, meanLoad);
  return moves.length === 0 ? NO_PLAN : { moves, overloadedRounds: LASTING_ROUNDS };
}

/** Several nodes may have chosen the same receiver, so it checks each move against what it has accepted since. */
export function acceptsMove(self: NodeLoad, request: MoveRequest): boolean {
  const isEligible = self.isBalancing && self.hasRoom && self.label === request.label;
  return isEligible && self.load < request.meanLoad && narrowsGap(request.load, request.fromLoad - self.load);
}

function shed(
  self: NodeLoad,
  receivers: readonly NodeLoad[],
  volumes: readonly MovableVolume[],
  meanLoad: number,
): PlannedMove[] {
  const loads = new Map(receivers.map(({ id, load }) => [id, load]));
  const minLoad = Math.min(MIN_VOLUME_LOAD, self.load / volumes.length / 2);
  const left = new Set(volumes.filter(({ load }) => load >= minLoad));
  const moves: PlannedMove[] = [];
  let fromLoad = self.load;
  while (moves.length < MAX_MOVES && fromLoad > meanLoad * EVEN) {
    const least = leastBy([...loads], ([, load]) => load);
    if (least === undefined || least[1] >= meanLoad) break;
    const [to, toLoad] = least;
    const ideal = Math.min(fromLoad - meanLoad, meanLoad - toLoad);
    const fitting = [...left].filter(({ load, wasMoved }) =>
      narrowsGap(wasMoved ? 2 * load : load, fromLoad - toLoad),
    );
    const volume = leastBy(fitting, ({ load }) => Math.abs(load - ideal));
    if (volume === undefined) break;
    moves.push({ name: volume.name, load: volume.load, label: self.label, fromLoad, meanLoad, to, toLoad });
    left.delete(volume);
    loads.set(to, toLoad + volume.load);
    fromLoad -= volume.load;
  }
  return moves;
}

/** A volume of two thirds of the gap leaves a gap of one third, in the other direction. */
function narrowsGap(load: number, gap: number): boolean {
  return load <= (gap * 2) / 3;
}

function leastBy<T>(items: readonly T[], rank: (item: T) => number): T | undefined {
  return items.reduce<T | undefined>(
    (least, item) => (least === undefined || rank(item) < rank(least) ? item : least),
    undefined,
  );
}
