/**
 * Tracks the level at which one process operates. The process stores and sends nothing that another process
 * at that level could not read.
 *
 * Invariants
 * 1. The level begins at OLDEST_PEER_LEVEL or above, only rises, and never exceeds the highest level that this build supports.
 * 2. A level takes effect only after `keep` has persisted it. By then a storage node's data directory rejects
 *    older builds.
 */
import { TidemarkError } from '../base/errors.ts';
import { HIGHEST_LEVEL, NEW_FORMATS_LEVEL, OLDEST_PEER_LEVEL } from './levels.ts';

/** A completion callback. It receives null on success and the error otherwise. */
export type Completion = (why: Error | null) => void;

interface ProcessLevelOptions {
  /** The process's name in messages, for example `storage node az1-a`. */
  readonly who: string;
  readonly clusterName?: string | undefined;
  /** Receives one message for each other cluster name that this process meets, and one for releases that are too old. */
  readonly warn?: (message: string) => void;
  readonly inForce?: number;
  readonly highest?: number;
  /** Persists a level before it takes effect. Omit it if the process has nothing to persist. */
  readonly keep?: (level: number, then: Completion) => void;
}

interface Waiting {
  readonly level: number;
  readonly then: Completion;
}

/** One end of a stream, as seen by the other end. */
export interface StreamPeer {
  readonly who: string;
  /** The highest level that the process supports. */
  readonly highest: number;
  /** It is absent or empty if the process was given none. */
  readonly clusterName?: string;
}

/** Bounds what callers can make this process remember. */
const MAX_OTHER_NAMES = 100;

export class ProcessLevel implements StreamPeer {
  readonly who: string;
  readonly highest: number;
  readonly clusterName: string;
  readonly #warn: ProcessLevelOptions['warn'];
  readonly #otherNames = new Set<string>();
  readonly #keep: NonNullable<ProcessLevelOptions['keep']>;
  readonly #listeners = new Set<() => void>();
  #inForce: number;
  #waiting: Waiting[] = [];
  #isKeeping = false;
  #hasMetOldRelease = false;

  constructor({
    who,
    clusterName = '',
    warn,
    inForce = OLDEST_PEER_LEVEL,
    highest = HIGHEST_LEVEL,
    keep,
  }: ProcessLevelOptions) {
    this.who = who;
    this.clusterName = clusterName;
    this.#warn = warn;
    this.highest = highest;
    this.#inForce = inForce;
    this.#keep = keep ?? ((_, then) => then(null));
  }

  get inForce(): number {
    return this.#inForce;
  }

  /** True once no process of release 0.9.0 can be part of the cluster. */
  get hasNewFormats(): boolean {
    return this.#inForce >= NEW_FORMATS_LEVEL;
  }

  /** Throws NOT_UPGRADED unless `hasNewFormats`. `what` is the subject of the message, for example `a group`. */
  requireNewFormats(what: string): void {
    if (this.hasNewFormats) return;
    throw new TidemarkError(
      'NOT_UPGRADED',
      `${what} needs level ${NEW_FORMATS_LEVEL}, and the cluster is at level ${this.#inForce}`,
      { nextStep: 'Run `tidemark upgrade` once every process runs this release.' },
    );
  }

  /** Calls `listener` on every rise, before the new level is used. Returns an unsubscribe function. */
  onRisen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Calls `then` once this process operates at `level` or above, synchronously if it already does. */
  rise(level: number, then: Completion): void {
    if (level <= this.#inForce) {
      then(null);
      return;
    }
    if (level > this.highest) {
      then(tooOld(this, level));
      return;
    }
    this.#waiting.push({ level, then });
    this.#keepNext();
  }

  /** Returns an error if `other` is too old to read what this process sends, and null otherwise. */
  whyIncompatible(other: StreamPeer): TidemarkError | null {
    if (other.highest < OLDEST_PEER_LEVEL) return this.#refuseOldRelease(other);
    if (other.highest < this.#inForce) return tooOld(other, this.#inForce);
    return null;
  }

  /**
   * Returns an error if two nodes have different cluster names, and warns once of each such name. No name is a name too. A tool,
   * such as a health check, belongs to no cluster.
   */
  refuseOtherCluster({ who, clusterName = '' }: StreamPeer): TidemarkError | null {
    if (clusterName === this.clusterName || who.startsWith(TOOL) || this.who.startsWith(TOOL)) return null;
    const message = `${who} ${nameText(clusterName)}, and ${this.who} ${nameText(this.clusterName)}, so they do not talk to each other`;
    if (!this.#otherNames.has(clusterName) && this.#otherNames.size < MAX_OTHER_NAMES) {
      this.#otherNames.add(clusterName);
      this.#warn?.(message);
    }
    return new OtherClusterError(message);
  }

  /** Warns once, because a storage node has no client to tell. */
  #refuseOldRelease({ who }: StreamPeer): TidemarkError {
    // The advice is part of the message, because a gRPC status carries nothing else.
    const message =
      `${who || 'a process'} runs a release before 0.9.0, which cannot work beside ${this.who}. ` +
      'Stop all processes of all regions, and then start them with the newer release, which opens their data. ' +
      'For a rolling upgrade, go to 0.9.0 first, and run `tidemark upgrade` there';
    if (!this.#hasMetOldRelease) this.#warn?.(message);
    this.#hasMetOldRelease = true;
    return new TidemarkError('WRONG_FORMAT', message);
  }

  #keepNext(): void {
    if (this.#isKeeping || this.#waiting.length === 0) return;
    const level = Math.max(...this.#waiting.map((waiting) => waiting.level));
    this.#isKeeping = true;
    this.#keep(level, (why) => {
      this.#isKeeping = false;
      if (why === null) {
        this.#inForce = level;
        for (const listener of [...this.#listeners]) listener();
      }
      const settled = this.#waiting.filter((waiting) => waiting.level <= level);
      this.#waiting = this.#waiting.filter((waiting) => waiting.level > level);
      for (const { then } of settled) then(why);
      this.#keepNext();
    });
  }
}

/** To the protocol, a node of another cluster is unreachable. */
export class OtherClusterError extends TidemarkError {
  constructor(message: string) {
    super('UNAVAILABLE', message, {
      nextStep: 'If they are one cluster, give them the same --cluster-name (TIDEMARK_CLUSTER_NAME).',
    });
  }
}

function nameText(clusterName: string): string {
  return clusterName === '' ? 'has no cluster name' : `belongs to the cluster "${clusterName}"`;
}

function tooOld({ who, highest }: StreamPeer, level: number): TidemarkError {
  return new TidemarkError(
    'WRONG_FORMAT',
    `this cluster is at level ${level}, but ${who} supports only level ${highest}`,
    { nextStep: 'Start it with the release that the other processes run, or a newer one.' },
  );
}

const STORAGE_NODE = 'storage node ';
const TOOL = 'process ';

/** Returns the name of a process that calls storage nodes without being a node. */
export function toolName(pid: number): string {
  return TOOL + pid;
}

/** Returns the name with which a storage node starts every stream. Clients check it, so it must not change. */
export function storageNodeName(nodeId: string): string {
  return STORAGE_NODE + nodeId;
}

/** Returns the node id in a process's name, or null if the name is not a storage node's. */
export function storageNodeOf(who: string): string | null {
  return who.startsWith(STORAGE_NODE) ? who.slice(STORAGE_NODE.length) : null;
}
