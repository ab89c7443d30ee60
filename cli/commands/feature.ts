/**
 * What a feature adds to the `tidemark` command. Every command loads every entry, so an entry imports only types
 * and constants, and its parts load on demand.
 */
import type { Command } from 'commander';
import type { Feature } from '../../src/base/feature.ts';
import type { Placed } from '../../src/base/placed.ts';
import type { NodeSettingsFeature } from '../process/feature-settings.ts';
import type { ShellFeature } from '../shell/state.ts';
import type { CliContext, OwnCluster } from '../terminal/context.ts';
import type { MasterKeyFeature } from './master-keys.ts';
import type { UpFeature } from './up-part.ts';

export interface CommandFeature
  extends Feature,
    NodeSettingsFeature,
    UpFeature,
    ShellFeature,
    MasterKeyFeature {
  readonly commands?: readonly FeatureCommands[];
  /** Adds options or subcommands to commands of the core, or of a feature that it needs (see extend.ts). */
  readonly extensions?: readonly CommandModule[];
  /** Supplies the defaults of commands that run on one of a cluster's machines. At most one feature has it. */
  readonly ownCluster?: (context: CliContext) => Promise<OwnCluster>;
}

/** The headings of the help. */
export type CommandGroup =
  | 'Get started'
  | 'Run in production'
  | 'Clone and undo'
  | 'Change the schema'
  | 'Connect other tools'
  | 'Manage customers'
  | 'Secure a cluster'
  | 'Back up and replicate'
  | 'Run a cluster'
  | 'Diagnose';

export type AddCommands = (
  program: Command,
  context: CliContext,
  features: readonly CommandFeature[],
) => void | Promise<void>;

export interface CommandModule {
  readonly names: readonly string[];
  readonly load: () => Promise<AddCommands>;
  /** True if it calls no existing cluster. It then starts sooner, without `CliContext.ownCluster`. */
  readonly hasNoTarget?: true;
}

export interface FeatureCommands extends CommandModule, Placed {
  readonly group: CommandGroup;
}
