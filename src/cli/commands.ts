import type { Command } from 'commander'
import type { CommandContext } from './command-context.ts'
import type { CommandIndex } from './command-index.ts'

type AddCommands = (program: Command, context: CommandContext) => void
type LoadModule = (args: readonly string[]) => Promise<AddCommands>

/** The modules that define commands, under their headings and in the order of the help. */
const groups: Readonly<Record<string, readonly LoadModule[]>> = {
  'Getting started:': [async () => (await import('./init/init-command.ts')).addInitCommand],
  'Jobs, events and sagas:': [
    async () => (await import('./queue/queue-commands.ts')).addQueueCommands,
    async () => (await import('./queue/job-commands.ts')).addJobCommands,
    async () => (await import('./schedule/schedule-commands.ts')).addScheduleCommands,
    async () => (await import('./dead-letter/dead-letter-commands.ts')).addDeadLetterCommands,
    async () => (await import('./topic/topic-commands.ts')).addTopicCommands,
    async () => (await import('./projection/projection-command.ts')).addProjectionCommand,
    async () => (await import('./outbox/outbox-command.ts')).addOutboxCommand,
    async () => (await import('./saga/saga-commands.ts')).addSagaCommands,
    async () => (await import('./erase/erase-command.ts')).addEraseCommand,
  ],
  'Keys and values:': [
    async () => (await import('./key/key-commands.ts')).addKeyCommands,
    async () => (await import('./key/query-command.ts')).addQueryCommand,
    async () => (await import('./key/watch-command.ts')).addWatchCommand,
    async () => (await import('./import/import-command.ts')).addImportCommand,
    async () => (await import('./export/export-command.ts')).addExportCommand,
    async () => (await import('./blob/blob-commands.ts')).addBlobCommands,
    async () => (await import('./keyspace/keyspace-commands.ts')).addKeyspaceCommands,
    async () => (await import('./index/index-commands.ts')).addIndexCommands,
    async () => (await import('./cache/cache-commands.ts')).addCacheCommands,
  ],
  'Locks, elections and rate limits:': [
    async () => (await import('./lock/lock-commands.ts')).addLockCommands,
    async () => (await import('./election/election-commands.ts')).addElectionCommands,
    async () => (await import('./limiter/limiter-commands.ts')).addLimiterCommands,
  ],
  'Services and SQL databases:': [
    async () => (await import('./service/service-commands.ts')).addServiceCommands,
    async () => (await import('./trace/trace-commands.ts')).addTraceCommands,
    async () => (await import('./database/database-command.ts')).addDatabaseCommand,
    async () => (await import('./postgres/postgres-command.ts')).addPostgresCommand,
  ],
  'Operations:': [
    async () => (await import('./dashboard/dashboard-command.ts')).addDashboardCommand,
    async () => (await import('./migrate/migrate-command.ts')).addMigrateCommand,
    async () => (await import('./stores/stores-commands.ts')).addStoresCommands,
    async () => (await import('./backup/backup-command.ts')).addBackupCommand,
    async () => (await import('./backup/restore-command.ts')).addRestoreCommand,
    async () => (await import('./copy/copy-command.ts')).addCopyCommand,
  ],
  'Cluster:': [
    async () => (await import('./cluster/up-command.ts')).addUpCommand,
    async () => (await import('./cluster/down-command.ts')).addDownCommand,
    async (args) => {
      const { addNodeCommand } = await import('./node/node-command.ts')
      return (program) => addNodeCommand(program, args)
    },
    async () => (await import('./cluster/status-command.ts')).addStatusCommand,
    async () => (await import('./member/member-command.ts')).addMemberCommand,
    async () => (await import('./link/link-commands.ts')).addLinkCommands,
    async () => (await import('./cluster/restart-command.ts')).addRestartCommand,
    async () => (await import('./cluster/recover-command.ts')).addRecoverCommand,
  ],
  'Security:': [
    async () => (await import('./certificates/certificates-command.ts')).addCertificatesCommand,
    async () => (await import('./user/user-commands.ts')).addUserCommands,
  ],
  'Fault injection:': [
    async () => (await import('./partition/partition-commands.ts')).addPartitionCommands,
    async () => (await import('./node/node-control-commands.ts')).addNodeControlCommands,
    async () => (await import('./chaos/chaos-command.ts')).addChaosCommand,
    async () => (await import('./pacelc/pacelc-command.ts')).addPacelcCommand,
  ],
  'Testing and verification:': [
    async () => (await import('./test/test-command.ts')).addTestCommand,
    async () => (await import('./simulate/simulate-command.ts')).addSimulateCommand,
    async () => (await import('./simulate/compare-command.ts')).addCompareCommand,
    async () => (await import('./guarantees/guarantees-command.ts')).addGuaranteesCommand,
    async () => (await import('./check/check-command.ts')).addCheckCommand,
    async () => (await import('./maelstrom/maelstrom-command.ts')).addMaelstromCommand,
    async () => (await import('./conformance/conformance-command.ts')).addConformanceCommand,
  ],
  // This module comes last, because shell completion covers only the commands that have already been added.
  'More:': [async () => (await import('./completion/complete-command.ts')).addCompleteCommand],
}

const modules = Object.entries(groups).flatMap(([heading, loaders]) =>
  loaders.map((load) => ({ heading, load })),
)

/**
 * Adds every command to the program, and returns the list of their summaries (`CommandIndex`).
 *
 * With a precomputed `index`, only the commands named in `args` are loaded. The other commands get placeholders, which
 * are enough for the top-level help and for suggestions after a typo.
 */
export async function addCommands(
  program: Command,
  context: CommandContext,
  args: readonly string[],
  index?: CommandIndex,
): Promise<CommandIndex> {
  const isNeeded = (at: number): boolean =>
    index === undefined || args.includes('complete') || index[at]!.some(({ name }) => args.includes(name))
  const loaded = await Promise.all(modules.map(({ load }, at) => (isNeeded(at) ? load(args) : undefined)))
  const help = program.createHelp()
  return modules.map(({ heading }, at) => {
    const countBefore = program.commands.length
    program.commandsGroup(heading)
    const add = loaded[at]
    if (add !== undefined) add(program, context)
    else for (const { term, summary } of index![at]!) program.command(term).summary(summary)
    return program.commands.slice(countBefore).map((command) => ({
      name: command.name(),
      term: help.subcommandTerm(command),
      summary: help.subcommandDescription(command),
    }))
  })
}
