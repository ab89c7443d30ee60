/** What a feature adds to `open()`. It merges its options into `OpenConfig`, and its methods into `Client`. */
import type { ComputeNodeOptions } from '../compute-node/node-options.ts';
import type { ComputeNode } from '../compute-node/node.ts';
import type { KeySource } from '../src/adapters/encryption/key-source.ts';
import type { Feature } from '../src/base/feature.ts';
import type { Override } from '../src/register/protections.ts';
import type { OpenConfig } from './config.ts';
import type { Client } from './types.ts';

export interface ClientFeature extends Feature {
  /** The names of its options. */
  readonly options?: readonly (keyof OpenConfig)[];
  /** Throws BAD_REQUEST for a wrong option. Nothing has been started yet. */
  check?(config: OpenConfig): void;
  /** Returns its options of the compute node. */
  nodeOptions?(start: NodeStart): Partial<ComputeNodeOptions> | Promise<Partial<ComputeNodeOptions>>;
  /** Rejects if the application must not use the node, which has just opened. */
  checkNode?(node: ComputeNode, start: NodeStart): Promise<void>;
  /** Runs when the node is ready for the application. The returned function runs before the node closes. */
  attach?(node: ComputeNode): () => void | Promise<void>;
  /** Returns its methods of one client. */
  methods?(client: ClientParts): Partial<Client>;
}

export interface NodeStart {
  readonly config: OpenConfig;
  readonly keySource: KeySource | null;
  readonly overridden: readonly Override[];
  /** The directory of the storage nodes, or null if they run elsewhere. */
  readonly directory: string | null;
  /** False after `reconnect()`. */
  readonly isFirst: boolean;
  /** True if the node starts again because its cluster has changed. */
  readonly isRestart: boolean;
}

export interface ClientParts {
  /** The name of the client's volume, without settings. */
  volume(): string;
  node(): Promise<ComputeNode>;
  /** Returns the signal that aborts when the client closes. `reconnect()` makes a new one. */
  closeSignal(): AbortSignal;
  isClosed(): boolean;
}
