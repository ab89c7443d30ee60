/**
 * The subcommands of `tidemark`. Each is a module in commands/. Only the requested one is loaded, which keeps
 * startup fast when a cluster starts several of these processes at once.
 */
import type { Command } from 'commander';
import type { CliContext } from './terminal/context.ts';

interface CommandModule {
  readonly names: readonly string[];
  readonly load: () => Promise<(program: Command, context: CliContext) => void>;
}

/** The subcommands by task, in the order in which the help lists them. */
const GROUPS: Readonly<Record<string, readonly CommandModule[]>> = {
  'Get started': [
    { names: ['up'], load: async () => (await import('./commands/up.ts')).addUpCommand },
    { names: ['sql'], load: async () => (await import('./commands/sql.ts')).addSqlCommand },
    { names: ['status'], load: async () => (await import('./commands/status.ts')).addStatusCommand },
    {
      names: ['console'],
      load: async () => (await import('./features/console/console.ts')).addConsoleCommand,
    },
    { names: ['volumes'], load: async () => (await import('./commands/volumes.ts')).addVolumesCommand },
    { names: ['import'], load: async () => (await import('./features/import/transfer.ts')).addImportCommand },
    { names: ['export'], load: async () => (await import('./features/import/transfer.ts')).addExportCommand },
  ],
  'Run in production': [
    {
      names: ['init'],
      load: async () => (await import('./features/machines/commands/init.ts')).addInitCommand,
    },
    {
      names: ['join'],
      load: async () => (await import('./features/machines/commands/join.ts')).addJoinCommand,
    },
    {
      names: ['serve'],
      load: async () => (await import('./features/machines/commands/serve.ts')).addServeCommand,
    },
    { names: ['proxy'], load: async () => (await import('./features/proxy/proxy.ts')).addProxyCommand },
    {
      names: ['invite'],
      load: async () => (await import('./features/machines/commands/invite.ts')).addInviteCommand,
    },
    {
      names: ['restart'],
      load: async () => (await import('./features/machines/commands/restart.ts')).addRestartCommand,
    },
    {
      names: ['rotate', 'recovery-kit'],
      load: async () => (await import('./features/machines/commands/keys.ts')).addMachineKeyCommands,
    },
  ],
  'Clone and undo': [
    {
      names: ['clone', 'drop', 'backtrack', 'window'],
      load: async () => (await import('./commands/timelines.ts')).addTimelineCommands,
    },
    { names: ['snapshot'], load: async () => (await import('./commands/snapshot.ts')).addSnapshotCommand },
    { names: ['log'], load: async () => (await import('./features/changes/log.ts')).addLogCommand },
    { names: ['undo'], load: async () => (await import('./features/diff/undo.ts')).addUndoCommand },
    {
      names: ['restore-rows'],
      load: async () => (await import('./features/diff/restore-rows.ts')).addRestoreRowsCommand,
    },
    { names: ['diff'], load: async () => (await import('./features/diff/diff.ts')).addDiffCommand },
    { names: ['merge'], load: async () => (await import('./features/diff/merge.ts')).addMergeCommand },
  ],
  'Change the schema': [
    {
      names: ['migrate'],
      load: async () => (await import('./features/migrate/migrate.ts')).addMigrateCommand,
    },
    { names: ['deploy'], load: async () => (await import('./features/deploy/deploy.ts')).addDeployCommand },
  ],
  'Connect other tools': [
    {
      names: ['changes'],
      load: async () => (await import('./features/changes/changes.ts')).addChangesCommand,
    },
    {
      names: ['analyze'],
      load: async () => (await import('./features/analytics/analyze.ts')).addAnalyzeCommand,
    },
    { names: ['mcp'], load: async () => (await import('./features/mcp/mcp.ts')).addMcpCommand },
  ],
  'Manage customers': [
    { names: ['usage'], load: async () => (await import('./features/tenants/usage.ts')).addUsageCommand },
    {
      names: ['block', 'unblock', 'protect', 'unprotect', 'restrictions'],
      load: async () => (await import('./features/tenants/restrictions.ts')).addRestrictionCommands,
    },
  ],
  'Secure a cluster': [
    { names: ['token'], load: async () => (await import('./commands/token.ts')).addTokenCommand },
    { names: ['certs'], load: async () => (await import('./commands/certs.ts')).addCertsCommand },
    { names: ['keys'], load: async () => (await import('./commands/keys.ts')).addKeysCommand },
  ],
  'Back up and replicate': [
    { names: ['backup'], load: async () => (await import('./features/backup/backup.ts')).addBackupCommand },
    {
      names: ['restore'],
      load: async () => (await import('./features/backup/restore.ts')).addRestoreCommand,
    },
    {
      names: ['salvage'],
      load: async () => (await import('./features/salvage/command.ts')).addSalvageCommand,
    },
    { names: ['global'], load: async () => (await import('./features/global/global.ts')).addGlobalCommand },
  ],
  'Run a cluster': [
    {
      names: ['storage-node'],
      load: async () => (await import('./commands/storage-node.ts')).addStorageNodeCommand,
    },
    {
      names: ['compute-node'],
      load: async () => (await import('./commands/compute-node.ts')).addComputeNodeCommand,
    },
    {
      names: ['keep-storage'],
      load: async () => (await import('./commands/keep-storage.ts')).addKeepStorageCommand,
    },
    { names: ['node'], load: async () => (await import('./commands/node.ts')).addNodeCommand },
    { names: ['failover'], load: async () => (await import('./commands/failover.ts')).addFailoverCommand },
    { names: ['upgrade'], load: async () => (await import('./commands/upgrade.ts')).addUpgradeCommand },
  ],
  Diagnose: [
    { names: ['health'], load: async () => (await import('./commands/health.ts')).addHealthCommand },
    {
      names: ['insights'],
      load: async () => (await import('./features/insights/insights.ts')).addInsightsCommand,
    },
    { names: ['kill'], load: async () => (await import('./commands/kill.ts')).addKillCommand },
    { names: ['trace'], load: async () => (await import('./commands/trace.ts')).addTraceCommand },
    { names: ['scrub'], load: async () => (await import('./commands/scrub.ts')).addScrubCommand },
    { names: ['bench'], load: async () => (await import('./commands/bench.ts')).addBenchCommand },
  ],
};

/** Adds the module of the subcommand `word`, or all modules if there is no such subcommand. */
export async function addCommands(program: Command, context: CliContext, word = ''): Promise<void> {
  const wanted = Object.values(GROUPS)
    .flat()
    .find(({ names }) => names.includes(word));
  if (wanted !== undefined) return (await wanted.load())(program, context);
  for (const [task, modules] of Object.entries(GROUPS)) {
    program.commandsGroup(`${task}:`);
    for (const { load } of modules) (await load())(program, context);
  }
  // This puts `help` into the last group. It would otherwise get a group of its own.
  program.helpCommand(true);
}
