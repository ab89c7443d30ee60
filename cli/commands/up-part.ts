/** What a feature adds to `tidemark up`. */
import type { ReadyCompute } from '../../client/local-cluster/ready-line.ts';
import type { Target } from '../../client/remote/target.ts';
import type { Placed } from '../../src/base/placed.ts';
import type { Definitions, Settings } from '../process/settings.ts';
import type { CliContext } from '../terminal/context.ts';

export interface UpPart<D extends Definitions = Definitions> extends Placed {
  /** Its flags. */
  readonly definitions?: D;
  /** Checks their values before any node starts, and returns the variables that pass them to the nodes. */
  variables?(settings: Settings<D>, warn: (warning: string) => void): Variables | Promise<Variables>;
  /** Runs when the cluster serves, before `up` says that it is ready. */
  started?(cluster: StartedCluster, context: CliContext): Announcement | Promise<Announcement>;
}

type Variables = Readonly<Record<string, string>>;

export interface StartedCluster {
  readonly url: string;
  readonly target: Target;
  /** What each compute node has reported. */
  readonly computeNodes: readonly Omit<ReadyCompute, 'url'>[];
}

export interface Announcement {
  /** Lines that follow the addresses of the volumes. */
  readonly links?: readonly string[];
  /** Completes "Ready, but …". */
  readonly failure?: string;
  /** Goes to stderr after the line that says "Ready". */
  readonly text?: string;
}

export interface UpFeature {
  readonly up?: () => Promise<UpPart>;
}
