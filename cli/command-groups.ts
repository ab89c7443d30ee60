/**
 * The subcommands of `tidemark`: the modules in commands/, and those of the features. Only the requested one is
 * loaded, which keeps startup fast when a cluster starts several of these processes at once.
 */
import type { Command } from 'commander';
import { placed } from '../src/base/placed.ts';
import type { CommandFeature, CommandGroup, CommandModule } from './commands/feature.ts';
import type { CliContext } from './terminal/context.ts';

/** The core's subcommands by task, in the order in which the help lists them. */
const GROUPS: Readonly<Record<CommandGroup, readonly CommandModule[]>> = {
  'Get started': [
    { names: ['up'], hasNoTarget: true, load: async () => (await import('./commands/up.ts')).addUpCommand },
    { names: ['sql'], load: async () => (await import('./commands/sql.ts')).addSqlCommand },
    { names: ['status'], load: async () => (await import('./commands/status.ts')).addStatusCommand },
    { names: ['volumes'], load: async () => (await import('./commands/volumes.ts')).addVolumesCommand },
  ],
  'Run in production': [],
  'Clone and undo': [
    {
      names: ['clone', 'drop', 'backtrack', 'window'],
      load: async () => (await import('./commands/timelines.ts')).addTimelineCommands,
    },
    { names: ['snapshot'], load: async () => (await import('./commands/snapshot.ts')).addSnapshotCommand },
  ],
  'Change the schema': [],
  'Connect other tools': [],
  'Manage customers': [],
  'Secure a cluster': [
    { names: ['token'], load: async () => (await import('./commands/token.ts')).addTokenCommand },
    { names: ['certs'], load: async () => (await import('./commands/certs.ts')).addCertsCommand },
    { names: ['keys'], load: async () => (await import('./commands/keys.ts')).addKeysCommand },
  ],
  'Back up and replicate': [],
  'Run a cluster': [
    {
      names: ['storage-node'],
      load: async () => (await import('./commands/storage-node.ts')).addStorageNodeCommand,
    },
    {
      names: ['compute-node'],
      hasNoTarget: true,
      load: async () => (await import('./commands/compute-node.ts')).addComputeNodeCommand,
    },
    {
      names: ['keep-storage'],
      hasNoTarget: true,
      load: async () => (await import('./commands/keep-storage.ts')).addKeepStorageCommand,
    },
    { names: ['node'], load: async () => (await import('./commands/node.ts')).addNodeCommand },
    { names: ['failover'], load: async () => (await import('./commands/failover.ts')).addFailoverCommand },
    { names: ['upgrade'], load: async () => (await import('./commands/upgrade.ts')).addUpgradeCommand },
  ],
  Diagnose: [
    { names: ['health'], load: async () => (await import('./commands/health.ts')).addHealthCommand },
    { names: ['kill'], load: async () => (await import('./commands/kill.ts')).addKillCommand },
    { names: ['trace'], load: async () => (await import('./commands/trace.ts')).addTraceCommand },
    { names: ['scrub'], load: async () => (await import('./commands/scrub.ts')).addScrubCommand },
    { names: ['bench'], load: async () => (await import('./commands/bench.ts')).addBenchCommand },
  ],
};

/** Adds the module of the subcommand `word`, or all modules if there is no such subcommand. */
export async function addCommands(
  program: Command,
  given: CliContext,
  features: readonly CommandFeature[],
  word = '',
): Promise<void> {
  const groups = groupsWith(features);
  const isWanted = ({ names }: CommandModule): boolean => names.includes(word);
  const wanted = groups.flatMap(({ modules }) => modules).find(isWanted);
  const extensions = features.flatMap((feature) => feature.extensions ?? []);
  const context = wanted?.hasNoTarget === true ? given : await withOwnCluster(given, features);
  const add = async (modules: readonly CommandModule[]): Promise<void> => {
    for (const { load } of modules) await (await load())(program, context, features);
  };
  if (wanted !== undefined) return add([wanted, ...extensions.filter(isWanted)]);
  for (const { task, modules } of groups) {
    program.commandsGroup(`${task}:`);
    await add(modules);
  }
  await add(extensions);
  // This puts `help` into the last group. It would otherwise get a group of its own.
  program.helpCommand(true);
}

function groupsWith(features: readonly CommandFeature[]) {
  const added = features.flatMap(({ commands = [] }) => commands);
  return Object.entries(GROUPS).map(([task, own]) => {
    const ofFeatures = added.filter(({ group }) => group === task);
    return { task, modules: placed(own, ofFeatures, ({ names }) => names) };
  });
}

async function withOwnCluster(context: CliContext, features: readonly CommandFeature[]): Promise<CliContext> {
  const load = features.find(({ ownCluster }) => ownCluster !== undefined)?.ownCluster;
  return load === undefined ? context : { ...context, ownCluster: await load(context) };
}
