/**
 * Upgrades a cluster from release to release. Processes restart with other builds, sometimes older ones,
 * while the level rises (src/level) and they exchange messages. Data of a level may reach only a process that
 * supports the level, and only a disk whose format rejects builds that do not.
 */
import { reportLevel, type ReportedLevels } from '../../../compute-node/cluster/level-report.ts';
import { OLDEST_PEER_LEVEL } from '../../../src/level/levels.ts';
import { ProcessLevel, type Completion } from '../../../src/level/process-level.ts';
import { LevelGate, LevelAnnouncer } from '../../../src/level/stream-level.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { SeededRandom } from '../seeded-random.ts';

const STORAGE = ['a', 'b', 'c', 'd', 'e', 'f'];
const COMPUTE = ['x', 'y', 'z'];
const NEWEST_RELEASE = OLDEST_PEER_LEVEL + 3;

interface Message {
  /** The level at which the message was encoded. */
  readonly writtenAt: number;
  readonly level?: number;
}

/** One end of a stream. */
interface End {
  readonly owner: Process;
  readonly announcer: LevelAnnouncer;
  readonly gate: LevelGate<Message>;
  /** The messages in flight to this end. */
  readonly coming: Message[];
}

interface Process {
  readonly id: string;
  readonly hasDisk: boolean;
  /** The format of the data directory. */
  format: number;
  /** Null while the process is not running. */
  level: ProcessLevel | null;
  /** A write of the new format that is in flight to the disk. */
  keyManager: { readonly format: number; readonly then: Completion } | null;
}

export class LevelScenario {
  /** The violations that were found. */
  readonly faults: string[] = [];
  raised = 0;
  /** The number of messages above the lowest level that arrived. */
  arrived = 0;
  readonly #random: SeededRandom;
  readonly #processes: readonly Process[];
  #streams: (readonly [End, End])[] = [];
  #release = OLDEST_PEER_LEVEL;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#processes = [...STORAGE, ...COMPUTE].map((id) => ({
      id,
      hasDisk: STORAGE.includes(id),
      format: OLDEST_PEER_LEVEL,
      level: null,
      keyManager: null,
    }));
    for (const process of this.#processes) this.#start(process);
  }

  step(): void {
    const random = this.#random;
    const process = random.pick(this.#processes);
    if (random.chance(0.01)) this.#release = Math.min(NEWEST_RELEASE, this.#release + 1);
    const act = random.next();
    if (act < 0.08) this.#start(process);
    else if (act < 0.17) this.#raise(process);
    else if (act < 0.42) this.#open(process, random.pick(this.#processes));
    else if (act < 0.6) this.#keep(process);
    for (const ends of this.#streams.filter(() => random.chance(0.3))) this.#exchange(ends);
  }

  /** Starts or restarts the process, usually with the current release. */
  #start(process: Process): void {
    if (process.keyManager !== null && this.#random.chance(0.5)) process.format = process.keyManager.format;
    process.keyManager = null;
    this.#streams = this.#streams.filter((ends) => ends.every(({ owner }) => owner !== process));
    const highest = this.#random.chance(0.8)
      ? this.#release
      : OLDEST_PEER_LEVEL + this.#random.below(this.#release - OLDEST_PEER_LEVEL + 1);
    process.level = null;
    if (process.format > highest) return;
    const level = new ProcessLevel({
      who: process.id,
      highest,
      inForce: process.hasDisk ? process.format : OLDEST_PEER_LEVEL,
      ...(process.hasDisk
        ? {
            keep: (format: number, then: Completion) => {
              process.keyManager = { format, then };
            },
          }
        : {}),
    });
    level.onRisen(() => this.#leaveOlder(process));
    process.level = level;
  }

  #keep(process: Process): void {
    const { keyManager } = process;
    if (keyManager === null) return;
    process.keyManager = null;
    process.format = keyManager.format;
    keyManager.then(null);
  }

  #open(from: Process, to: Process): void {
    if (from === to || !to.hasDisk || from.level === null || to.level === null) return;
    if (to.level.whyIncompatible(from.level) !== null || from.level.whyIncompatible(to.level) !== null)
      return;
    this.#streams.push([this.#end(from, from.level), this.#end(to, to.level)]);
  }

  #end(owner: Process, level: ProcessLevel): End {
    const gate = new LevelGate<Message>(
      level,
      (message) => this.#take(owner, message),
      () => this.#leave((end) => end.gate === gate),
    );
    return { owner, announcer: new LevelAnnouncer(level), gate, coming: [] };
  }

  #leave(isOf: (end: End) => boolean): void {
    this.#streams = this.#streams.filter((ends) => !ends.some(isOf));
  }

  /** Closes streams to older processes, as both adapters do when their process's level rises. */
  #leaveOlder(process: Process): void {
    this.#streams = this.#streams.filter((ends) => {
      const other = ends.find(({ owner }) => owner !== process)?.owner.level;
      const isOwn = ends.some(({ owner }) => owner === process);
      return !isOwn || other == null || process.level?.whyIncompatible(other) === null;
    });
  }

  #exchange([one, other]: readonly [End, End]): void {
    for (const [from, to] of [
      [one, other],
      [other, one],
    ] as const) {
      const writtenAt = from.owner.level?.inForce ?? OLDEST_PEER_LEVEL;
      to.coming.push(from.announcer.levelled({ writtenAt }));
      if (this.#random.chance(0.7)) for (const message of to.coming.splice(0)) to.gate.take(message);
    }
  }

  #take({ id, level, hasDisk, format }: Process, { writtenAt }: Message): void {
    if (level === null) return;
    if (writtenAt > OLDEST_PEER_LEVEL) this.arrived += 1;
    if (writtenAt > level.highest)
      this.faults.push(`${id} knows ${level.highest} and got bytes of ${writtenAt}`);
    if (hasDisk && writtenAt > format)
      this.faults.push(`bytes of ${writtenAt} came to the disk of ${id}, which has format ${format}`);
  }

  #raise({ level, hasDisk }: Process): void {
    if (level === null || hasDisk) return;
    const nodes = STORAGE.map((id) => ({ nodeId: id as NodeId, az: '', address: '' }));
    const reported = new Map(nodes.map(({ nodeId }) => [nodeId, this.#reportedBy(nodeId)]));
    const { possible } = reportLevel(level, { nodes, draining: [] }, reported);
    if (possible <= level.inForce) return;
    this.raised += 1;
    for (const process of this.#processes) {
      const isConnected = this.#streams.some((ends) => ends.some(({ owner }) => owner === process));
      if ((process.hasDisk || isConnected) && (process.level?.highest ?? 0) < possible)
        this.faults.push(`raised to ${possible}, which ${process.id} does not know`);
    }
    level.rise(possible, () => {});
  }

  #reportedBy(nodeId: NodeId): ReportedLevels {
    const highest = this.#processes.find(({ id }) => id === nodeId)?.level?.highest;
    if (highest === undefined) return null;
    const olderProcesses = this.#streams.flatMap(([client, node]) => {
      const known = client.owner.level?.highest ?? highest;
      return node.owner.id === nodeId && known < highest
        ? [{ name: client.owner.id, host: '', highestLevel: known }]
        : [];
    });
    return { version: '', highestLevel: highest, olderProcesses };
  }
}
