import { Command, CommanderError } from 'commander'
import { DureError } from '../foundation/errors.ts'
import { redactArgument, redactPasswords } from '../foundation/redact.ts'
import { type CommandContext, say } from './command-context.ts'
import { addBackupCommand } from './commands/backup-command.ts'
import { addCertificatesCommand } from './commands/certificates-command.ts'
import { addChaosCommand } from './commands/chaos-command.ts'
import { addCheckCommand } from './commands/check-command.ts'
import { addClaimCommands } from './commands/claim-commands.ts'
import { addCompareCommand } from './commands/compare-command.ts'
import { addCompleteCommand } from './commands/complete-command.ts'
import { addConformanceCommand } from './commands/conformance-command.ts'
import { addDashboardCommand } from './commands/dashboard-command.ts'
import { addDatabaseCommand } from './commands/database-command.ts'
import { addDownCommand } from './commands/down-command.ts'
import { renderExamples } from './commands/examples.ts'
import { addGuaranteesCommand } from './commands/guarantees-command.ts'
import { addImportCommand } from './commands/import-command.ts'
import { addKeyCommands } from './commands/key-commands.ts'
import { addKeyspaceCommands } from './commands/keyspace-commands.ts'
import { addLinkCommands } from './commands/link-commands.ts'
import { addMaelstromCommand } from './commands/maelstrom-command.ts'
import { addMemberCommand } from './commands/member-command.ts'
import { addNodeCommand } from './commands/node-command.ts'
import { addNodeCommands } from './commands/node-commands.ts'
import { addOutboxCommand } from './commands/outbox-command.ts'
import { addPacelcCommand } from './commands/pacelc-command.ts'
import { addPartitionCommands } from './commands/partition-commands.ts'
import { addQueryCommand } from './commands/query-command.ts'
import { addQueueCommands } from './commands/queue-commands.ts'
import { addRecoverCommand } from './commands/recover-command.ts'
import { addRestartCommand } from './commands/restart-command.ts'
import { addRestoreCommand } from './commands/restore-command.ts'
import { addSagaCommands } from './commands/saga-commands.ts'
import { addServiceCommands } from './commands/service-commands.ts'
import { addSimulateCommand } from './commands/simulate-command.ts'
import { addStatusCommand } from './commands/status-command.ts'
import { addTestCommand } from './commands/test-command.ts'
import { addTopicCommands } from './commands/topic-commands.ts'
import { addTraceCommands } from './commands/trace-commands.ts'
import { addUpCommand } from './commands/up-command.ts'
import { addUserCommands } from './commands/user-commands.ts'
import { addWatchCommand } from './commands/watch-command.ts'
import { exitCodeOf, exitCodes } from './exit-code.ts'
import { addGlobalOptions } from './options.ts'
import { styleFor } from './output/style.ts'
import { withEngineAddress } from './parse/engine-address.ts'
import type { Shell } from './shell.ts'
import { checkStoreFlags } from './store-flags.ts'

/**
 * Runs a command line and answers with its exit code. Data goes to the shell's stdout, all else to its stderr.
 *
 * ```ts
 * process.exitCode = await runCommandLine(['status', '--json'], shell, '1.0.0')
 * ```
 */
export async function runCommandLine(
  args: readonly string[],
  shell: Shell,
  version: string,
): Promise<number> {
  const styles = { stdout: styleFor(shell.stdout, shell.env), stderr: styleFor(shell.stderr, shell.env) }
  const context: CommandContext = { shell, styles, exitCode: exitCodes.fine }
  const program = createProgram(context, version, args)
  try {
    await program.parseAsync(withEngineAddress(args), { from: 'user' })
    return context.exitCode
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? exitCodes.fine : exitCodes.usage
    // What failed because of Ctrl-C failed as it should.
    if (shell.interrupted.aborted) return exitCodes.interrupted
    reportError(context, args, error)
    return exitCodeOf(error)
  }
}

export function createProgram(context: CommandContext, version: string, args: readonly string[]): Command {
  const { shell, styles } = context
  const program = new Command('dure')
    .description('Distributed building blocks, with the guarantee written on each one and a way to prove it.')
    .version(version, '-v, --version', 'print the version')
    .helpOption('-h, --help', 'print this')
    .addHelpText('before', `${renderExamples(examples)}\n`)
    .addHelpText('after', `\n${exitCodesHelp}`)
    .configureHelp({ showGlobalOptions: true, styleTitle: (title) => styles.stderr('strong', title) })
    .configureOutput({
      writeOut: (text) => shell.stdout.write(text),
      writeErr: (text) => shell.stderr.write(text),
      outputError: (text, write) =>
        write(redactUsageError(text, args).replace(/^error: /, `${styles.stderr('bad', 'error')}  `)),
      getOutHelpWidth: () => Math.min(shell.stdout.columns ?? 110, 110),
      getOutHasColors: () => false,
    })
    .showHelpAfterError('(dure --help shows examples)')
    .addHelpCommand(
      new Command('help').argument('[command]').description('print the help of a command').helpGroup('More:'),
    )
    .exitOverride()
  addGlobalOptions(program)
  program.hook('preAction', (_program, command) => checkStoreFlags(context, command, args))
  program.commandsGroup('A cluster on this machine:')
  addUpCommand(program, context)
  addStatusCommand(program, context)
  addMemberCommand(program, context)
  addDownCommand(program, context)
  addNodeCommand(program, args)
  addCertificatesCommand(program, context)
  addUserCommands(program, context)
  addRestartCommand(program, context)
  addRecoverCommand(program, context)
  program.commandsGroup('Keys and values:')
  addKeyCommands(program, context)
  addQueryCommand(program, context)
  addKeyspaceCommands(program, context)
  addWatchCommand(program, context)
  addImportCommand(program, context)
  addDashboardCommand(program, context)
  program.commandsGroup('One at a time:')
  addClaimCommands(program, context)
  program.commandsGroup('Jobs and events:')
  addQueueCommands(program, context)
  addTopicCommands(program, context)
  addOutboxCommand(program, context)
  addSagaCommands(program, context)
  program.commandsGroup('Services:')
  addServiceCommands(program, context)
  addTraceCommands(program, context)
  addDatabaseCommand(program, context)
  program.commandsGroup('Backups:')
  addBackupCommand(program, context)
  addRestoreCommand(program, context)
  program.commandsGroup('Bad days, on purpose:')
  addPartitionCommands(program, context)
  addNodeCommands(program, context)
  addChaosCommand(program, context)
  addPacelcCommand(program, context)
  program.commandsGroup('Proof:')
  addTestCommand(program, context)
  addSimulateCommand(program, context)
  addCompareCommand(program, context)
  addGuaranteesCommand(program, context)
  addLinkCommands(program, context)
  addCheckCommand(program, context)
  addMaelstromCommand(program, context)
  addConformanceCommand(program, context)
  addCompleteCommand(program)
  return program
}

/** Commander repeats the argument that it refuses, or the value of `--option=value`. A password is easier to recognize in a whole argument than in a sentence. */
function redactUsageError(text: string, args: readonly string[]): string {
  const values = args.map((argument) => argument.replace(/^--[\w-]+=/, ''))
  return redactPasswords(
    values.reduce((shown, value) => shown.replaceAll(value, () => redactArgument(value)), text),
  )
}

const examples = [
  ['dure up', 'five nodes on this machine'],
  ['dure status', 'who leads, who lags, who is cut off'],
  [`dure put city:seoul '{"population":9602000}'`, ''],
  ['dure get city:seoul --json', ''],
  ['dure list "KR/" --limit 20', ''],
  ['dure watch "KR/"', 'every change, as it happens'],
  ['dure lock deploy -- ./deploy.sh', 'runs it while nobody else does'],
  ['dure partition --split "1,2|3,4,5"', 'cut the cluster in two, until dure heal'],
  ['dure member add 6', 'then member promote 6, member remove 2'],
  ['dure kill 3', 'and dure start 3'],
  ['dure simulate --seeds 100', 'a hundred simulated clusters, one verdict'],
  ['dure test --workload bank', 'real processes, real faults, a verdict'],
  ['dure check history.edn --model register', 'a verdict on what clients saw, of any tool'],
  ['dure maelstrom test --workload lin-kv --bin ./kv.py', 'a program in any language, as five nodes'],
] as const

const exitCodesHelp = [
  'Exit codes:',
  '  0 fine · 1 the answer is no (no such key, an invalid history) · 2 undecided',
  '  3 nobody could answer in time · 64 usage · 70 a bug in Dure · 130 interrupted',
].join('\n')

function reportError(context: CommandContext, args: readonly string[], error: unknown): void {
  const { styles } = context
  const isForeseen = error instanceof DureError
  if (args.includes('--json')) {
    const { code, outcome, retryable } = isForeseen
      ? error
      : { code: 'internal', outcome: 'unknown', retryable: false }
    // Not through `say`, whose redaction could break the JSON.
    const message = redactPasswords(String((error as Error)?.message ?? error))
    context.shell.stderr.write(`${JSON.stringify({ error: { code, outcome, retryable, message } })}\n`)
    return
  }
  if (!isForeseen) {
    say(context, `${styles.stderr('bad', 'bug')}    ${(error as Error)?.stack ?? String(error)}`)
    return
  }
  say(context, `${styles.stderr('bad', 'error')}  ${error.message}`)
  // An import says itself how much of it is written.
  const isWrite = args.some((argument) => ['put', 'delete'].includes(argument))
  if (!isWrite || error.code === 'invalid') return
  const outcome = {
    failed: 'outcome: failed. It did not happen and will not.',
    unknown: 'outcome: unknown. It may have happened, or may happen yet: read to find out.',
  }[error.outcome]
  say(context, `       ${styles.stderr(error.outcome === 'unknown' ? 'warn' : 'quiet', outcome)}`)
}
