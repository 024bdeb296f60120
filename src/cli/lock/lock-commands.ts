import type { Command } from 'commander'
import { Dure } from '../../app/dure.ts'
import { runProgram } from '../child-process/run-program.ts'
import { type CommandContext, withStore } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { duration } from '../parse/time-to-live.ts'
import { showLocks } from './list-locks.ts'

interface LockOptions extends GlobalOptions {
  readonly wait?: number
  readonly permits: number
}

export function addLockCommands(program: Command, context: CommandContext): void {
  const lock = withExamples(program.command('lock'), [
    ['dure lock deploy -- ./deploy.sh', 'runs it while the lock is held'],
    ['dure lock deploy --wait 0s -- ./deploy.sh', 'only if nobody has it; else exit code 1'],
    ['dure lock gpu --permits 4 -- python train.py', 'four at a time'],
    ['dure lock list', 'who holds, who waits, since when'],
  ])
    .argument('<name>')
    .argument('<program...>', 'after --, with its arguments')
    .description('run a program while a lock is held')
    .option(
      '--wait <duration>',
      'how long to wait for others: 0s, 30s, 5m; as long as it takes unless said',
      duration,
    )
    .option('--permits <number>', 'how many may hold it at a time', wholeNumber(1, 1_000), 1)
    .action((name, words, _own, command) => runLocked(context, name, words, command.optsWithGlobals()))
  lock
    .command('list')
    .description('who holds which lock, and who waits for it')
    .action((_own, command) => showLocks(context, command.optsWithGlobals(), 'lock'))
}

async function runLocked(
  context: CommandContext,
  name: string,
  argv: readonly string[],
  options: LockOptions,
): Promise<void> {
  const { interrupted } = context.shell
  await withStore(context, options, 'lock', async (store) => {
    const dure = new Dure(store)
    const { permits, wait: waitMs } = options
    await dure.lock(
      name,
      async ({ signal, token }) => {
        const variables = { DURE_LOCK: name, DURE_TOKEN: String(token) }
        context.exitCode = await runProgram(argv, variables, [signal, interrupted])
      },
      { permits, signal: interrupted, ...(waitMs !== undefined && { waitMs }) },
    )
  })
}
